import t from "tap";
import { KubeHarness } from "../harness.ts";
import { compare, sendTo } from "./compare.ts";
import { readRecording } from "./recording.ts";
import { createNamespaces, play } from "./sequences.ts";

t.test("the API gives the answers that were recorded from a real server", async (t) => {
  await using harness = await KubeHarness.start();
  const send = sendTo(harness);
  await createNamespaces(send);
  for (const { sequence, expected } of readRecording().exchanges) {
    const answers = await play(sequence, harness.pathOf(sequence.object), send);
    t.equal(compare(sequence, expected, answers).problem, undefined, sequence.title);
  }
});
