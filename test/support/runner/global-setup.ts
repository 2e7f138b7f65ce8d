/** Runs once before all tests, and rejects a Node that cannot run TypeScript. */

/** An older version means that vitest was started without npm, which selects the bundled Node.js. */
const NODE_MAJOR_MIN = 22;

export function setup(): void {
  const major = Number(process.versions.node.split('.')[0]);
  if (major < NODE_MAJOR_MIN) {
    throw new Error(`tests need Node ${NODE_MAJOR_MIN} or newer: run them with npm test`);
  }
}
