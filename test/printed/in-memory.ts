import { json } from "node:stream/consumers";
import { MemoryStage } from "./memory-stage.ts";
import { perform } from "./perform.ts";
import type { Trial } from "./plan.ts";
import { Operator } from "./stage.ts";

/** Runs as pid 1 of new namespaces: reads cases from stdin and prints one result per line. */

const trials = (await json(process.stdin)) as readonly Trial[];
const stage = new MemoryStage();
const operator = new Operator(stage, stage.directory);
await operator.must("skein daemon --voters 1");
await operator.join("n2", "n3");
for await (const result of perform(stage, trials))
  process.stdout.write(`${JSON.stringify(result)}\n`);
// The proxies exit with pid 1.
process.stdout.write("", () => process.exit(0));
