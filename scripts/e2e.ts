import { run } from "./run.ts";

/** `npm run e2e`: tests on several simulated hosts, each with its own engine, under real faults. */
const paths = process.argv.slice(2);
const files = paths.length === 0 ? ["test/e2e"] : paths;
process.exit(await run(process.execPath, ["scripts/test.ts", "--tier=full", ...files]));
