/** Preloaded through NODE_OPTIONS. Each SIGUSR2 toggles the wall clock between correct and an hour ahead. */
const HOUR_MS = 3_600_000;
const trueNow = Date.now;
let aheadMs = 0;
Date.now = () => trueNow() + aheadMs;
process.on('SIGUSR2', () => {
  aheadMs = HOUR_MS - aheadMs;
});
