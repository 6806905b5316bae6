// A sync of the release `app` against the real API, without the Helm program.

import type { Test } from "tap";
import { ReleaseStore } from "../../../../src/automation/gitops/releases/io/release-store.ts";
import type { ReleaseSync } from "../../../../src/automation/gitops/releases/io/release-sync.ts";
import type { Release } from "../../../../src/automation/gitops/releases/release.ts";
import { ObjectClient } from "../../../../src/features/kubernetes/client/object-client.ts";
import { openLocalTransport } from "../../../../src/features/kubernetes/io/local-transport.ts";
import { type Document, KubeHarness } from "../../../features/kubernetes/harness.ts";

export const release: Release = {
  namespace: "default",
  info: { status: "pending-install" },
  chart: { metadata: { name: "app" } },
  manifest: "",
  hooks: [],
};

export type Chart = { readonly objects?: Document[]; readonly hooks?: Document[] };

export async function startScriptedRelease(t: Test, { objects = [], hooks = [] }: Chart = {}) {
  const kube = await KubeHarness.start({ nodes: ["n1"] });
  const { signal } = kube.deps;
  const caller = { grant: { role: "admin" }, author: "", signal } as const;
  const transport = openLocalTransport(kube.deps, caller, { isDryRun: false });
  t.teardown(async () => {
    transport[Symbol.dispose]();
    await kube[Symbol.asyncDispose]();
  });
  const api = new ObjectClient(transport, signal);
  const locate = (object: Document) => ({ object, place: "app.yaml" });
  const output = {
    objects: objects.map(locate),
    hooks: hooks.map(locate),
    warnings: [],
    signature: "signed",
  };
  const chart: Partial<ReleaseSync["chart"]> = { digest: "inputs", readOutput: async () => output };
  const warnings: string[] = [];
  const sync: ReleaseSync = {
    request: {
      source: { name: "app", generation: 1, term: 1 },
      namespace: "default",
      inventory: undefined,
      saveInventory: async () => undefined,
      prunes: true,
      corrects: "none",
      isDryRun: false,
    },
    chart: chart as ReleaseSync["chart"],
    kubernetes: kube.deps,
    caller,
    applyObjects: () => Promise.reject(new Error("unexpected apply")),
    name: { namespace: "default", release: "app" },
    api,
    store: new ReleaseStore(api),
    warn: (text) => warnings.push(text),
  };
  return { kube, sync, warnings };
}
