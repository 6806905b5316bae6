import type { VolumeView } from "../../api/contract/index.ts";
import { composeLabels } from "../../model/spec/compose-origin.ts";
import type { ServiceSpec } from "../../model/spec/index.ts";
import type { Session } from "../session/session.ts";
import { declareNamedVolumes } from "./one-off.ts";

type Options = { readonly command: "run" | "once"; readonly mounts: readonly string[] | undefined };

/** `-v NAME:` mounts `NAMESPACE_NAME`. Warns if that volume is new while `NAME` itself exists. */
export async function warnOfPrefixedVolumes(
  { client, signal, note }: Session,
  { namespace, template }: ServiceSpec,
  { command, mounts = [] }: Options,
): Promise<void> {
  const names = Object.keys(declareNamedVolumes(mounts)).filter((name) =>
    template.mounts.some(({ source }) => source === `${namespace}_${name}`),
  );
  if (names.length === 0) return;
  // A hint must not fail the command.
  const list = await client.call("listVolumes", { signal }).catch(() => undefined);
  const volumes = new Map(list?.volumes.map((each) => [each.name, each]));
  for (const name of names) {
    const existing = volumes.get(name);
    if (existing === undefined || volumes.has(`${namespace}_${name}`)) continue;
    note(
      `warning: -v ${name} mounts the new, empty volume ${namespace}_${name}. To use the existing volume ${name}, ${remedyFor(existing, namespace, command)}\n`,
    );
  }
}

function remedyFor({ name, labels }: VolumeView, namespace: string, command: Options["command"]) {
  const flagIn = (prefix: string) => `-v ${name.slice(prefix.length + 1)}:PATH`;
  if (name.startsWith(`${namespace}_`)) return `pass ${flagIn(namespace)}`;
  const owner = labels["skein.namespace"] ?? labels[composeLabels.project];
  // For `once`, another namespace would also change the service's own volumes.
  if (command === "run" && owner !== undefined && name.startsWith(`${owner}_`))
    return `pass -n ${owner} ${flagIn(owner)}`;
  return "declare it with `external: true` in a Compose file";
}
