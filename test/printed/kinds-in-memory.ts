import { json } from "node:stream/consumers";
import { checkKind, type KindCheck } from "./kinds.ts";
import { MemoryTestbed } from "./memory-testbed.ts";
import { Operator } from "./testbed.ts";

/**
 * Runs as pid 1 of new namespaces: reads target kinds from stdin and prints one result per line.
 */

const checks = (await json(process.stdin)) as readonly KindCheck[];
const testbed = new MemoryTestbed();
await new Operator(testbed, testbed.directory).must("skein daemon --voters 1");
for (const check of checks)
  process.stdout.write(`${JSON.stringify(await checkKind(testbed, check))}\n`);
// The proxy exits with pid 1.
process.stdout.write("", () => process.exit(0));
