import { run } from "./run.ts";

/** `npm run sim:traffic`. A thousand daemons in one process need more than the default heap. */
const args = ["--max-old-space-size=14000", "sim/traffic/main.ts", ...process.argv.slice(2)];
process.exit(await run(process.execPath, args));
