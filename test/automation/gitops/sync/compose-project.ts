import type { Rendered } from "../../../../src/automation/gitops/render/rendered.ts";
import type { ServiceSpec } from "../../../../src/model/spec/index.ts";
import { withoutRestartRules } from "../../../../src/model/spec/restart-rules.ts";
import { fingerprint } from "../../../../src/model/state/automation/source-fingerprints.ts";
import type { SyncedCluster } from "./synced-cluster.ts";

type Options = Parameters<SyncedCluster["sync"]>[1];

/** Syncs a Compose project that needs no build or upload. Its decrypted value is `hunter2`. */
export function sync(shop: SyncedCluster, specs: readonly ServiceSpec[], options: Options = {}) {
  return shop.sync([], { ...options, rendered: render(specs) });
}

/** @param deployed what is written for these inputs */
export function render(specs: readonly ServiceSpec[], deployed = specs): Rendered {
  return {
    format: "compose",
    services: specs.map((spec) => ({ spec, digest: fingerprint(withoutRestartRules(spec)) })),
    prepare: async (_, { only }) => ({
      services: deployed.filter(({ name }) => only.includes(name)),
      images: {},
    }),
    commit: fingerprint(specs),
    subject: "",
    warnings: [],
    redact: async (text) => text.replaceAll("hunter2", "***"),
    [Symbol.asyncDispose]: async () => undefined,
  };
}

export function listServices({ kube }: SyncedCluster): readonly string[] {
  return Array.from(kube.cluster.state.services.values(), ({ spec }) => spec.name).sort();
}
