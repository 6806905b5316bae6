import { cpSync, mkdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { requireKubeTool } from "../../../scripts/kubernetes/tools.ts";
import { root } from "../../../scripts/run.ts";
import type { ServiceView, StatusView } from "../../../src/api/contract/index.ts";
import { Operator, type Testbed } from "../testbed.ts";
import type { Transcript } from "./find.ts";
import { type CommandResult, describeError, runTranscript } from "./run.ts";
import type { PageSetup } from "./setup.ts";

const nodeNames = ["n1", "n2", "n3"];
const repeatReadOnlyMs = 20_000;

/**
 * A testbed has mounts of its own, but this host's files, and a page may hold any command. So one
 * that installs or configures something must fail instead of changing this host.
 */
const protectHostFiles = `for folder in /etc /usr /opt /srv /var/lib; do
  [ ! -d $folder ] || { mount --rbind $folder $folder && mount -o remount,bind,ro $folder; } || exit
done`;

/** Starts a cluster with the default settings, and waits until its voters have settled. */
export async function startCluster(testbed: Testbed, { nodes }: PageSetup): Promise<void> {
  const operator = new Operator(testbed, testbed.directory);
  for (const node of nodeNames.slice(0, nodes)) await operator.must(protectHostFiles, node);
  await operator.must("skein daemon");
  await operator.join(...nodeNames.slice(1, nodes));
  if (nodes !== undefined) return;
  await operator.until<StatusView>("skein status", ({ quorum }) => quorum.votersAlive === 3);
}

/** Runs a transcript in a new folder `shop`, which is also the default name of its project. */
export async function runOnTestbed(
  testbed: Testbed,
  transcript: Transcript,
): Promise<readonly CommandResult[]> {
  const { setup } = transcript;
  // A file such as /etc/rsyslog.d/skein.conf is for another program on the reader's host.
  const blocks = transcript.blocks.filter(({ savedAs }) => !savedAs?.startsWith("/"));
  const folder = join(testbed.directory, "shop");
  const operator = new Operator(testbed, folder);
  try {
    writeFiles(folder, setup);
    configureCurl(testbed, transcript);
    if (setup.sharesCluster) await removeNamespaces(operator);
    if (setup.kubectl) await configureKubectl(operator);
    for (const step of setup.before ?? [])
      await (typeof step === "string" ? operator.must(step) : step(operator, ""));
    return await runTranscript(blocks, {
      type: (line, { on = "n1", ...options }) => testbed.type(line, { ...options, on, folder }),
      context: operator,
      rules: setup.rules,
      replace: setup.replace,
      repeatReadOnlyMs,
    });
  } catch (error) {
    return [{ shown: "the setup", line: 1, output: "", problem: describeError(error) }];
  }
}

function writeFiles(folder: string, { files = {} }: PageSetup): void {
  rmSync(folder, { recursive: true, force: true });
  cpSync(join(root, "examples"), join(folder, "examples"), { recursive: true });
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text, { mode: text.startsWith("#!") ? 0o755 : 0o600 });
  }
}

/** Sends the page's example names to `n1`, and hides the meter that curl shows only in a pipe. */
function configureCurl(testbed: Testbed, { blocks }: Transcript): void {
  const examples = blocks.flatMap(
    ({ text }) => text.match(/(?:[\w-]+\.)*(?:localhost|example\.(?:com|org|net))\b/g) ?? [],
  );
  const lines = [
    "no-progress-meter",
    ...[...new Set(examples)].map((name) => `connect-to ${name}::${testbed.addressOf("n1")}:`),
    ...nodeNames.map((name) => `connect-to ${name}::${testbed.addressOf(name)}:`),
  ];
  writeFileSync(join(testbed.directory, ".curlrc"), `${lines.join("\n")}\n`);
}

async function configureKubectl(operator: Operator): Promise<void> {
  for (const tool of ["kubectl", "helm"]) {
    const link = join(operator.testbed.directory, "bin", tool);
    rmSync(link, { force: true });
    symlinkSync(requireKubeTool(tool), link);
  }
  await operator.must("umask 077; mkdir -p ~/.kube; skein kubeconfig >~/.kube/config");
}

/** Removes what the previous page on this cluster has deployed. */
async function removeNamespaces(operator: Operator): Promise<void> {
  const services = await operator.json<readonly ServiceView[]>("skein ls");
  for (const namespace of new Set(services.map((service) => service.namespace)))
    await operator.must(`skein ns rm ${namespace}`);
}
