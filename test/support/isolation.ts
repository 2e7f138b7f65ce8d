/**
 * A command prefix that runs a command in new network, mount and PID namespaces, with an empty /run. It requires root
 * on Linux. The command cannot reach the outside, and its child processes exit with it. Only SIGKILL stops it early.
 */
export const ISOLATION_PREFIX = [
  'unshare',
  '--net',
  '--mount',
  '--pid',
  '--fork',
  '--kill-child',
  '--mount-proc',
  'sh',
  '-c',
  // The shell keeps running to reap orphaned processes.
  'mount -t tmpfs none /run && ip link set lo up && "$@"; exit $?',
  'sh',
] as const;
