// Implements `skein image ls`, `push` and `prune`.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import { listNodePlatforms } from "../../../client/deploy/images/build-platforms.ts";
import { findLocalVariants } from "../../../client/deploy/images/docker-command.ts";
import { pinVariants, uploadImage } from "../../../client/deploy/images/upload-image.ts";
import { formatBytes, formatBytesCompact } from "../../../lib/units.ts";
import { isPlatformCompatible } from "../../../model/spec/images/platform.ts";
import { isImageName, isPinned, withoutPin } from "../../../model/spec/index.ts";
import { formatTable, shortImage } from "../../output/table.ts";
import { watchTransfers } from "../../output/transfer-watch.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive } from "../../session/confirm-destructive.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein image ls`: lists the images that services use or Skein fetched, with their nodes. */
export async function listImages(session: Session): Promise<void> {
  const { client, signal, namespace } = session;
  const { images, failures } = await client.call("listImages", { signal });
  const selected = images.filter(
    ({ services, rollbacks }) =>
      namespace === undefined ||
      [...services, ...rollbacks].some((key) => key.startsWith(`${namespace}/`)),
  );
  show(session, selected, (all) =>
    formatTable(
      ["IMAGE", "SIZE", "USED BY", "NODES"],
      all.map(({ image, services, rollbacks, copies }) => [
        shortImage(image),
        copies[0] === undefined ? "-" : formatBytesCompact(copies[0].size),
        [...services, ...rollbacks.map((key) => `${key} (rollback)`)].join(", ") || "-",
        copies.map(({ node, origin }) => `${node} (${origin})`).join(", ") || "-",
      ]),
    ),
  );
  for (const { node, message } of failures)
    session.note(`warning: ${node}: ${message}\nIts images are not listed. See: skein node ls\n`);
}

/** `skein image push IMAGE`: distributes the local image, or else a node's copy. */
export async function pushImage(
  session: Session,
  name: string,
  { to = [] }: { readonly to?: readonly string[] },
): Promise<void> {
  const { client, signal } = session;
  if (!isImageName(name))
    throw new CliError(
      "usage",
      `"${name}" is not the name of an image. Write for example example/web:1.2`,
    );
  const requests = await uploadVariants(session, name, to);
  using _progress = watchTransfers(session, {
    image: requests.length > 1 ? name : (requests[0]?.image ?? name),
  });
  const results: RouteResponse<"pushImage">[] = [];
  for (const body of requests) results.push(await client.call("pushImage", { body, signal }));
  const pushed = {
    image: results[0]?.image ?? name,
    nodes: results.flatMap(({ nodes }) => nodes),
    failures: results.flatMap(({ failures }) => failures),
  };
  show(session, pushed, ({ nodes }) =>
    nodes
      .map(
        ({ node, bytes: count }) =>
          `${node}: ${count === 0 ? "already present" : `received ${formatBytes(count)}`}\n`,
      )
      .join(""),
  );
  throwOnFailures(pushed.failures);
  // The push has succeeded even if this check fails.
  await warnOfOtherBuilds(session, name).catch(() => undefined);
}

type PushRequest = { image: string; nodes: string[]; variants?: Record<string, string> };

/** Uploads what the local image has for the nodes' platforms, and returns a request for each. */
async function uploadVariants(
  session: Session,
  name: string,
  to: readonly string[],
): Promise<readonly PushRequest[]> {
  const nodes = await session.client.call("listNodes", { signal: session.signal });
  const findNode = (text: string) => nodes.find((node) => node.name === text || node.id === text);
  const targets = to.length === 0 ? nodes : to.flatMap((text) => findNode(text) ?? []);
  const local = isPinned(name)
    ? []
    : await findLocalVariants(session, name, listNodePlatforms(targets)).catch(() => []);
  if (local.length === 0) {
    session.note(`${shortImage(name)}: looking for it on the cluster's nodes\n`);
    return [{ image: name, nodes: [...to] }];
  }
  for (const variant of local) {
    for (const notice of await uploadImage(session, name, { ...variant, isBuilt: false }))
      session.note(`warning: ${notice}\n`);
  }
  const variants = pinVariants(name, local);
  const platforms = Object.keys(variants);
  // The first request also gets the nodes that nothing fits, so that the daemon reports them.
  const platformFor = (text: string) =>
    platforms.find((each) => isPlatformCompatible(each, findNode(text)?.platform ?? "")) ??
    platforms[0];
  return Object.entries(variants).map(([platform, image]) => ({
    image,
    nodes: to.filter((text) => platformFor(text) === platform),
    ...(local.length > 1 && { variants }),
  }));
}

/** Warns about services that are pinned to a different, missing build of the same image name. */
async function warnOfOtherBuilds({ client, signal, note }: Session, name: string): Promise<void> {
  const { images, failures } = await client.call("listImages", { signal });
  const waiting = images
    .filter(({ image, copies }) => withoutPin(image) === withoutPin(name) && copies.length === 0)
    .flatMap(({ services }) => services);
  if (waiting.length === 0 || failures.length > 0) return;
  note(
    `warning: this does not help ${waiting.join(", ")}: no node has the deployed build of ${withoutPin(name)}. Push that build from the host that has it, or deploy again to run this one.\n`,
  );
}

/** `skein image prune`: removes now what the hourly cleanup would eventually remove. */
export async function pruneImages(
  session: Session,
  { dryRun = false, yes }: YesFlag & { readonly dryRun?: boolean },
): Promise<void> {
  const prune = (body: { readonly dryRun: boolean }) =>
    session.client.call("pruneImages", { body, signal: session.signal });
  await confirmDestructive(session, { yes: yes || dryRun }, "deletes", async () => {
    const { removed } = await prune({ dryRun: true });
    return removed.map(
      ({ node, image, size }) => `${shortImage(image)} on ${node} (${formatBytes(size)})`,
    );
  });
  const pruned = await prune({ dryRun });
  const verb = dryRun ? "would remove" : "removed";
  show(
    session,
    pruned,
    ({ removed }) =>
      removed
        .map(
          ({ node, image, size }) =>
            `${node}: ${verb} ${shortImage(image)} (${formatBytes(size)})\n`,
        )
        .join("") || "nothing to remove\n",
  );
  for (const node of pruned.downNodes)
    session.note(`warning: ${node} is down, so its images were not pruned. See: skein node ls\n`);
  throwOnFailures(pruned.failures);
}

function throwOnFailures(
  failures: readonly { readonly node: string; readonly message: string }[],
): void {
  if (failures.length === 0) return;
  throw new CliError(
    "failed",
    failures.map(({ node, message }) => `${node}: ${message}`).join("\n"),
  );
}
