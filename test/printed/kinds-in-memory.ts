import { json } from "node:stream/consumers";
import { type Crossing, cross } from "./kinds.ts";
import { MemoryStage } from "./memory-stage.ts";
import { Operator } from "./stage.ts";

/** The first process of new namespaces: reads kinds of names, and writes a line on how each went. */

const crossings = (await json(process.stdin)) as readonly Crossing[];
const stage = new MemoryStage();
await new Operator(stage, stage.directory).must("skein daemon --voters 1");
for (const crossing of crossings)
  process.stdout.write(`${JSON.stringify(await cross(stage, crossing))}\n`);
// The proxy ends with it.
process.stdout.write("", () => process.exit(0));
