import { json } from "node:stream/consumers";
import { MemoryTestbed } from "../memory-testbed.ts";
import { plantedTranscript } from "../planted.ts";
import { findTranscripts } from "./find.ts";
import { runOnTestbed, startCluster } from "./on-testbed.ts";

/**
 * Runs as pid 1 of new namespaces: reads the names of transcripts from stdin, runs them on one
 * cluster, and prints one line of results for each.
 */

const wanted = (await json(process.stdin)) as readonly { readonly name: string }[];
const known = [...findTranscripts(), plantedTranscript];
const transcripts = wanted.flatMap(({ name }) => known.filter((each) => each.name === name));
const setup = transcripts[0]?.setup;
if (setup === undefined) throw new Error("no transcript has one of the given names");
const testbed = new MemoryTestbed({ simulation: setup.simulate });
await startCluster(testbed, setup);
for (const transcript of transcripts) {
  const results = await runOnTestbed(testbed, transcript);
  process.stdout.write(`${JSON.stringify(results)}\n`);
}
// The proxies exit with pid 1.
process.stdout.write("", () => process.exit(0));
