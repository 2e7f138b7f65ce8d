// A closed pipe, as after `weir serve 2>&1 | head`, must not crash the service.
process.stderr.on('error', () => {});

export function writeLog(line: string): void {
  process.stderr.write(line);
}
