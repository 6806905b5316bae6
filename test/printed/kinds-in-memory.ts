import { json } from "node:stream/consumers";
import { type Crossing, cross } from "./kinds.ts";
import { MemoryStage } from "./memory-stage.ts";
import { Operator } from "./stage.ts";

/**
 * Runs as pid 1 of new namespaces: reads target kinds from stdin and prints one result per line.
 */

const crossings = (await json(process.stdin)) as readonly Crossing[];
const stage = new MemoryStage();
await new Operator(stage, stage.directory).must("skein daemon --voters 1");
for (const crossing of crossings)
  process.stdout.write(`${JSON.stringify(await cross(stage, crossing))}\n`);
// The proxy exits with pid 1.
process.stdout.write("", () => process.exit(0));
