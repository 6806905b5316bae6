import { json } from "node:stream/consumers";
import { MemoryStage } from "./memory-stage.ts";
import { perform } from "./perform.ts";
import type { Trial } from "./plan.ts";
import { Operator } from "./stage.ts";

/** The first process of new namespaces: reads trials, and writes a line on how each went. */

const trials = (await json(process.stdin)) as readonly Trial[];
const stage = new MemoryStage();
const operator = new Operator(stage, stage.directory);
await operator.must("skein daemon --voters 1");
await operator.join("n2", "n3");
for await (const result of perform(stage, trials))
  process.stdout.write(`${JSON.stringify(result)}\n`);
// The proxies end with it.
process.stdout.write("", () => process.exit(0));
