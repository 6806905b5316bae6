// Runs the commands of the guide as they are printed, on one node.

import { cpSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { root, skein } from "../../../scripts/run.ts";
import { findTranscriptRunBy } from "../../printed/transcripts/find.ts";
import { checkTranscript } from "../../printed/transcripts/report.ts";
import { runTranscript } from "../../printed/transcripts/run.ts";
import { KubeCluster, kubeClusterUnavailable } from "./cluster.ts";
import { findKubeTool } from "./tools.ts";

const timeout = 600_000;
t.setTimeout(timeout);

t.test(
  "the guide to kubectl and Helm works",
  { skip: kubeClusterUnavailable("helm") ?? false, timeout },
  async (t) => {
    const cluster = await KubeCluster.start(t, 1);
    const { hosts, directory } = cluster;
    await cluster.loadImage("skein-test/postgres:1", "postgres:17");
    hosts.docker(1, "tag", "skein-test/web:1", "busybox:1.37");
    cpSync(join(root, "examples"), join(directory, "examples"), { recursive: true });
    const path = [dirname(skein), dirname(findKubeTool("kubectl") ?? ""), process.env["PATH"]].join(
      ":",
    );
    const environment = ["env", "-i", "-C", directory, `HOME=${directory}`, `PATH=${path}`];
    const type = async (line: string) => {
      const shell = ["bash", "-o", "pipefail", "-c", `exec 2>&1; ${line}`];
      const { status, stdout } = await hosts.execAsync(1, [...environment, ...shell]);
      return { status, output: stdout };
    };
    const transcript = findTranscriptRunBy(import.meta.filename, "docs/kubernetes/guide.md");
    const results = await runTranscript(transcript.blocks, {
      type,
      context: undefined,
      replace: { "n1 ": "m1 " },
      repeatReadOnlyMs: 20_000,
    });
    checkTranscript(t, transcript, results);
    const output = results.map((result) => result.output).join("");
    // Helm sometimes logs that it has cancelled a watch of its own.
    const cancelledWatch = /^.*watch ended with error.*context canceled.*$/gm;
    t.notMatch(output.replace(cancelledWatch, ""), /warning/i);
  },
);
