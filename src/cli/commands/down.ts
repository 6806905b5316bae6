import type { Removed } from "../../api/index.ts";
import type { Manifest, ServiceSpec } from "../../spec/index.ts";
import { CliError } from "../cli-error.ts";
import { type ManifestFlags, manifestOptions, readManifest } from "../manifest-files.ts";
import type { Session } from "../session.ts";
import { removeNamespace, showRemoved } from "./namespace.ts";
import { type QueueFlags, queueQuery } from "./queue.ts";
import { waitUntilGone } from "./wait-until-gone.ts";

/**
 * `skein down`: the services of the file, whichever profile they have, and nothing else. With
 * `-n` and no file it is the whole namespace.
 */
export async function down(
  session: Session,
  options: QueueFlags & ManifestFlags & { readonly namespace?: string },
): Promise<void> {
  // Not by SKEIN_NAMESPACE: nobody sees it when typing.
  if (options.namespace !== undefined && options.file === undefined) {
    await removeNamespace(session, options.namespace, options);
    return;
  }
  const flags = { profile: ["*"], ...options };
  const manifest = readManifest(session, flags, await manifestOptions(session, flags));
  const services = await presentOf(session, manifest);
  const { quorum } = await session.client.call("status", { signal: session.signal });
  // Without a quorum nothing can be awaited: the whole file is one change, kept for later.
  const groups = quorum.hasQuorum ? dependentsFirst(services) : [services];
  const answers: Removed[] = [];
  for (const group of groups) {
    const services = group.map(({ namespace, name }) => ({ namespace, name }));
    const done = await session.client.call("removeServices", {
      query: queueQuery(options),
      body: { services },
      signal: session.signal,
    });
    answers.push(done);
    for (const { namespace, name } of services) {
      if (!done.removed.includes(`${namespace}/${name}`)) continue;
      await waitUntilGone(session, { namespace, service: name });
    }
  }
  showRemoved(session, answers);
}

/**
 * Those that are there: of an earlier removal that was interrupted, some may be left.
 * @throws CliError `not_found`
 */
async function presentOf(
  { client, signal }: Session,
  { namespace, services }: Manifest,
): Promise<readonly ServiceSpec[]> {
  const views = await client.call("listServices", { query: { namespace }, signal });
  const present = new Set(views.map(({ name }) => name));
  const found = services.filter(({ name }) => present.has(name));
  if (found.length > 0) return found;
  const names = services.map(({ name }) => `${namespace}/${name}`).join(", ");
  throw new CliError("not_found", `None of these services is there: ${names}`);
}

/** Groups to stop one after the other: what depends on others before those. */
function dependentsFirst(services: readonly ServiceSpec[]): readonly (readonly ServiceSpec[])[] {
  const groups: (readonly ServiceSpec[])[] = [];
  let left = services;
  while (left.length > 0) {
    const needed = new Set(left.flatMap(({ dependsOn = [] }) => dependsOn.map((on) => on.service)));
    const outer = left.filter(({ name }) => !needed.has(name));
    // The parser refuses cycles; if there were one, it would be stopped at once.
    const group = outer.length === 0 ? left : outer;
    groups.push(group);
    left = left.filter((service) => !group.includes(service));
  }
  return groups;
}
