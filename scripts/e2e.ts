import { run } from "./run.ts";

/** `npm run e2e`: several machines with an engine each on this host, real faults. */
const paths = process.argv.slice(2);
const files = paths.length === 0 ? ["test/e2e"] : paths;
process.exit(await run(process.execPath, ["scripts/test.ts", "--tier=full", ...files]));
