/** Preloaded through NODE_OPTIONS to set the wall clock an hour ahead. */
const HOUR_MS = 3_600_000;
const trueNow = Date.now;
Date.now = () => trueNow() + HOUR_MS;
