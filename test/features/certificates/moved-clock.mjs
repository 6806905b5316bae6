// For `node --import`: the wall clock is ahead by the milliseconds in the file CLOCK_AHEAD_FILE.
import { readFileSync } from "node:fs";

const { now } = Date;
const read = () => Number(readFileSync(process.env.CLOCK_AHEAD_FILE, "utf8"));
let aheadMs = read();
setInterval(() => {
  aheadMs = read() || aheadMs;
}, 100).unref();
Date.now = () => now() + aheadMs;
