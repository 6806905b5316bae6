import { json } from "node:stream/consumers";
import { MemoryTestbed } from "./memory-testbed.ts";
import type { CommandCase } from "./plan.ts";
import { runCases } from "./run-cases.ts";
import { Operator } from "./testbed.ts";

/** Runs as pid 1 of new namespaces: reads cases from stdin and prints one result per line. */

const cases = (await json(process.stdin)) as readonly CommandCase[];
const testbed = new MemoryTestbed({ labels: "disk=ssd" });
const operator = new Operator(testbed, testbed.directory);
await operator.must("skein daemon --voters 1");
await operator.join("n2", "n3");
for await (const result of runCases(testbed, cases))
  process.stdout.write(`${JSON.stringify(result)}\n`);
// The proxies exit with pid 1.
process.stdout.write("", () => process.exit(0));
