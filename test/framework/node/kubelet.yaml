apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
registerWithTaints: [{{range .Taints}}{key: {{.Key}}, effect: {{.Effect}}}{{end}}]
containerRuntimeEndpoint: unix://{{.Run}}/containerd.sock
podLogsDir: {{.Disk}}/logs
cgroupDriver: cgroupfs
cgroupRoot: /{{.Cgroup}}
failCgroupV1: false
failSwapOn: false
oomScoreAdj: 0
resolvConf: ""
clusterDNS: [10.96.0.10] # where nobody is, nor asked; without one each pod gets a warning
makeIPTablesUtilChains: false
# Only the sandbox can reach it, so everybody may use logs and exec.
address: {{.Address}}
healthzBindAddress: {{.Address}}
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
# The images were loaded by hand, and nobody could load them again.
imageGCHighThresholdPercent: 100
evictionHard: {memory.available: 50Mi, nodefs.available: 1%, imagefs.available: 1%}
