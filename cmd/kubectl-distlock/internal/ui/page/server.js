// The connection to kubectl distlock ui.

// The secret comes with the start URL. It stays in this tab, and leaves the address bar and the history.
const start = new URLSearchParams(location.hash.slice(1));
if (start.has("secret")) {
  sessionStorage.setItem("secret", start.get("secret"));
  history.replaceState(null, "", location.pathname);
}

const silence = 15_000; // milliseconds; the server sends something every five seconds
const pause = 1_000; // before the next try

// ask sends a request, and throws the server's message on an error.
export async function ask(path, options = {}) {
  const answer = await fetch(path, { ...options, headers: { Authorization: `Bearer ${sessionStorage.getItem("secret")}` } });
  if (!answer.ok) throw Object.assign(new Error((await answer.text()).trim()), { status: answer.status });
  return answer;
}

// follow calls show with each view from the server, until signal is aborted. If the connection is lost, it calls lost
// and reconnects.
export async function follow(path, signal, show, lost) {
  while (!signal.aborted) {
    try {
      await read(path, signal, show);
    } catch (error) {
      if (!signal.aborted) lost(error);
    }
    await new Promise((done) => setTimeout(done, pause));
  }
}

async function read(path, signal, show) {
  const silent = new AbortController();
  let timer = setTimeout(() => silent.abort(), silence);
  try {
    const answer = await ask(path, { signal: AbortSignal.any([signal, silent.signal]) });
    const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
    for (let rest = ""; ; ) {
      const { done, value } = await reader.read();
      if (done) throw new Error("connection closed");
      clearTimeout(timer);
      timer = setTimeout(() => silent.abort(), silence);
      const lines = (rest + value).split("\n");
      rest = lines.pop();
      for (const line of lines) if (line) show(JSON.parse(line));
    }
  } finally {
    clearTimeout(timer);
  }
}
