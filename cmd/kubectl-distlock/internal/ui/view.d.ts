// The JSON of view.go and server.go, which describe the fields, for the type check of the page.

export interface Update {
  view?: View;
  age: number | null;
  currentFor: number;
  failure: string;
}

export interface View {
  server: string;
  namespace: string;
  reading: boolean;
  missing: string[];
  problems: Problem[] | null;
  moreProblems: number;
  doctor: string;
  create: string;
  zone: string;
  all: number;
  held: number;
  waited: number;
  from: number;
  locks: Lock[];
  namesLock: boolean;
  requests: Request[];
  found: number;
}

export interface Advice {
  text: string;
  command: string;
}

export interface Problem extends Advice {
  namespace: string;
  lock: string;
  exists: boolean;
}

export interface Lock {
  namespace: string;
  name: string;
  key: string;
  holder: string;
  since: string | null;
  ends: string;
  waiting: number;
  heldBack: string;
  state: string;
  hasProblem: boolean;
  permits: string;
  exclusive: boolean;
  waitingSince: string | null;
  attribution: Attribution;
}

export interface Attribution {
  user?: string;
  declaredUser?: string;
  link?: string;
  clickable?: boolean;
}

export interface Request {
  name: string;
  owner: string;
  namespace: string;
  lock: string;
  state: string;
  since: string;
  runOf: string;
  attribution: Attribution;
}

export interface Setting {
  name: string;
  value: string;
}

export interface Details {
  namespace: string;
  workload: Workload | null;
  absent: string;
  state: string;
  blocked: string;
  isParent: boolean;
  busyKeys: Lock[];
  allBusyKeys: number;
  answer: string;
  holders: Holder[];
  noRevoke: string;
  queue: Waiter[];
  queueTitle: string;
  moreWaiting: number;
  picture: string;
  narrowPicture: string;
  turns: string[];
  omitted: Advice | null;
  notRecorded: string[];
  events: Event[];
  settings: Setting[];
  cronJobs: Setting[];
  problems: { message: string; remedy: string; command: string }[];
  doctor: string;
  stale: boolean;
  paused: boolean;
  missing: string[];
}

export interface Workload {
  fields: Setting[];
  advice: Advice[];
  runs: Request[];
  allRuns: number;
}

export interface Holder {
  name: string;
  summary: string;
  person: string;
  owner: string;
  mode: string;
  token: string;
  since: string;
  revoked: boolean;
  claimGone: boolean;
  isJob: boolean;
  outlook: string;
  revoking: Forecast;
  resume: Advice | null;
  attribution: Attribution;
}

export interface Waiter {
  place: string;
  name: string;
  owner: string;
  mode: string;
  since: string | null;
  note: string;
  resume: Advice | null;
  attribution: Attribution;
}

export interface Event {
  time: string;
  reason: string;
  about: string;
  message: string;
  warning: boolean;
  asked: boolean;
}

export interface Forecast extends Advice {
  locks: string;
  failing: string;
  caution: string;
}

export type Revocation = { next: Advice } | { revoking: Forecast };
