// The differential test: a real kube-apiserver and Skein get the same requests.

import t, { type Test } from "tap";
import { ReferenceServer } from "../../../../scripts/kubernetes/reference-server.ts";
import { findKubeTool } from "../../../e2e/kubernetes/tools.ts";
import { KubeHarness } from "../harness.ts";
import { compare, sendTo, summarize } from "./compare.ts";
import { type Recording, writeRecording } from "./recording.ts";
import {
  createNamespaces,
  edgeCases,
  play,
  randomSequence,
  type Send,
  type Sequence,
  seedCount,
} from "./sequences.ts";
import { samples } from "./variants.ts";

const skip = !["kube-apiserver", "etcd"].every(findKubeTool) && "needs kube-apiserver and etcd";
const timeout = 900_000;
t.setTimeout(timeout);

t.test("the API answers as a real server does", { skip, timeout }, async (t) => {
  await using reference = await ReferenceServer.start();
  await using harness = await KubeHarness.start();
  const sendToReference: Send = async (method, path, body, contentType = "application/json") => {
    const response = await reference.request(method, path, body, { "content-type": contentType });
    return { code: response.code, body: JSON.parse(response.body.toString()) };
  };
  await Promise.all([sendToReference, sendTo(harness)].map(createNamespaces));
  const recording: Recording = { exchanges: [], encodings: [] };

  async function check(
    t: Test,
    sequences: readonly Sequence[],
    isRecorded: (i: number) => boolean,
  ) {
    let agreed = 0;
    for (const [i, sequence] of sequences.entries()) {
      const path = harness.pathOf(sequence.object);
      const [real, answers] = await Promise.all([
        play(sequence, path, sendToReference),
        play(sequence, path, sendTo(harness)),
      ]);
      const expected = real.map(summarize);
      const comparison = compare(sequence, expected, answers);
      if (comparison.problem) t.fail(sequence.title, comparison);
      agreed += comparison.agreed;
      if (isRecorded(i)) recording.exchanges.push({ sequence, expected });
    }
    const total = sequences.flatMap(({ steps }) => steps).length;
    t.ok(
      agreed > 0.9 * total,
      `${agreed} of ${total} answers agree, so the exceptions hide little`,
    );
  }

  const sequences = Array.from({ length: seedCount }, (_, i) => randomSequence(i + 1));
  await t.test("for edge values of every field", { timeout }, (t) =>
    check(t, edgeCases(), (i) => i % 11 === 0),
  );
  await t.test("in random sequences of writes by several managers", { timeout }, (t) =>
    check(t, sequences, (i) => i < 44),
  );

  if (process.env["SKEIN_RECORD"] !== "1") return;
  for (const [i, sample] of samples.entries()) {
    const named = { ...sample, metadata: { ...sample.metadata, name: `sample-${i}` } };
    const created = await sendToReference("POST", harness.pathOf(sample), JSON.stringify(named));
    const { body } = await reference.request("GET", harness.pathOf(named), "", {
      accept: "application/vnd.kubernetes.protobuf",
    });
    recording.encodings.push({ object: created.body, protobuf: body.toString("base64") });
  }
  writeRecording(recording);
});
