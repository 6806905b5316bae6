import { type DeployContext, DeployError } from "../../../../api/client/deploy-context.ts";
import {
  needsDiscovery,
  type ServiceSpec,
  withoutDiscovery,
} from "../../../../model/spec/index.ts";
import { findNewerSetting, withoutStorageHints } from "../../../../model/spec/legacy-spec.ts";
import {
  findFrozenRelease,
  frozenRelease,
} from "../../../../model/spec/releases/frozen-releases.ts";

/**
 * Adapts service specs to the daemon of an earlier release, which would reject a newer setting with
 * an obscure schema error. One of 0.1 would also accept a UDP port without serving it.
 */
export async function adaptToDaemon(
  context: DeployContext,
  compiled: readonly ServiceSpec[],
): Promise<ServiceSpec[]> {
  const submitted = await dropUnsupportedOptOuts(context, compiled);
  const first = frozenRelease("0.1");
  const usesDiscovery = submitted.some(needsDiscovery);
  if (!usesDiscovery && findNewerSetting(submitted, first) === undefined) return [...submitted];
  const { version, node } = await context.client.call("status", { signal: context.signal });
  const release = findFrozenRelease(version);
  if (release === undefined) return [...submitted];
  const daemon = `${node.name} runs Skein ${version}`;
  const specs =
    release === first ? withoutDiscovery(submitted.map(withoutStorageHints)) : submitted;
  if (specs === undefined) {
    throw new DeployError(
      "conflict",
      `${daemon}, which supports neither network isolation, \`network_mode\` nor UDP ports on every node. Upgrade all nodes first.`,
    );
  }
  const setting = findNewerSetting(specs, release);
  if (setting !== undefined) {
    throw new DeployError(
      "conflict",
      `${setting} is not supported: ${daemon}. Upgrade all nodes first.`,
    );
  }
  if (release === first && usesDiscovery) {
    context.note(
      `warning: ${daemon}, so networks and service discovery are ignored. Upgrade all nodes and deploy again.\n`,
    );
  }
  return [...specs];
}

/** Releases before 0.4 ignored `x-backup: false`, so such a file must deploy while one still runs. */
async function dropUnsupportedOptOuts(
  { client, signal, note }: DeployContext,
  specs: readonly ServiceSpec[],
): Promise<readonly ServiceSpec[]> {
  const hasOptOut = ({ volumes = {} }: ServiceSpec) =>
    Object.values(volumes).some(({ coverage }) => coverage?.isOff);
  if (!specs.some(hasOptOut)) return specs;
  const nodes = await client.call("listNodes", { signal });
  const old = nodes.find(({ version }) => {
    const release = findFrozenRelease(version);
    return release !== undefined && release.spec.at("volumes", "coverage") === undefined;
  });
  if (old === undefined) return specs;
  note(
    `warning: ${old.name} runs Skein ${old.version}, so \`x-backup: false\` is ignored. Upgrade all nodes and deploy again.\n`,
  );
  return specs.map(({ volumes = {}, ...spec }) => {
    const kept = Object.entries(volumes)
      .map(([name, settings]) => {
        const { coverage, ...others } = settings;
        return [name, coverage?.isOff ? others : settings] as const;
      })
      .filter(([, settings]) => Object.keys(settings).length > 0);
    return kept.length === 0 ? spec : { ...spec, volumes: Object.fromEntries(kept) };
  });
}
