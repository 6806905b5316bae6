import { deliverImage } from "../../../features/images/io/deploy/deliver-image.ts";
import { findLocalImage } from "../../../features/images/io/deploy/docker-command.ts";
import { formatBytes, formatBytesCompact } from "../../../lib/units.ts";
import { isImageName, isPinned, pinnedByContent, withoutPin } from "../../../model/spec/index.ts";
import { shortImage, table } from "../../output/table.ts";
import { watchTransfers } from "../../output/transfer-watch.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmHarm } from "../../session/harm.ts";
import { type Session, show } from "../../session/session.ts";

/** `skein image ls`: those that services use or Skein has brought, and where they are. */
export async function listImages(session: Session): Promise<void> {
  const { client, signal, namespace } = session;
  const { images, failures } = await client.call("listImages", { signal });
  const meant = images.filter(
    ({ services, rollbacks }) =>
      namespace === undefined ||
      [...services, ...rollbacks].some((key) => key.startsWith(`${namespace}/`)),
  );
  show(session, meant, (all) =>
    table(
      ["IMAGE", "SIZE", "USED BY", "NODES"],
      all.map(({ image, services, rollbacks, copies }) => [
        shortImage(image),
        copies[0] === undefined ? "-" : formatBytesCompact(copies[0].size),
        [...services, ...rollbacks.map((key) => `${key} (rollback)`)].join(", ") || "-",
        copies.map(({ node, origin }) => `${node} (${origin})`).join(", ") || "-",
      ]),
    ),
  );
  for (const { node, message } of failures) session.note(`warning: ${node}: ${message}\n`);
}

/** `skein image push IMAGE`: that of this machine, else that of a member. */
export async function pushImage(
  session: Session,
  name: string,
  { to = [] }: { readonly to?: readonly string[] },
): Promise<void> {
  const { client, signal } = session;
  if (!isImageName(name))
    throw new CliError("usage", `"${name}" is not the name of an image, such as example/web:1.2`);
  const local = isPinned(name)
    ? undefined
    : await findLocalImage(session, name).catch(() => undefined);
  if (local === undefined)
    session.note(`${shortImage(name)}: looking for it on the machines of the cluster\n`);
  const notices = local ? await deliverImage(session, name, { ...local, isBuilt: false }) : [];
  for (const notice of notices) session.note(`warning: ${notice}\n`);
  const image = local ? pinnedByContent(name, local.fingerprint) : name;
  using _progress = watchTransfers(session, { image });
  const pushed = await client.call("pushImage", { body: { image, nodes: [...to] }, signal });
  show(session, pushed, ({ nodes }) =>
    nodes
      .map(
        ({ node, bytes: count }) =>
          `${node}: ${count === 0 ? "has it" : `received ${formatBytes(count)}`}\n`,
      )
      .join(""),
  );
  requireAll(pushed.failures);
  // The push is done, whatever becomes of this question.
  await warnOfOtherBuilds(session, name).catch(() => undefined);
}

/** A service is held to one build: another of the same name is no help to it. */
async function warnOfOtherBuilds({ client, signal, note }: Session, name: string): Promise<void> {
  const { images, failures } = await client.call("listImages", { signal });
  const waiting = images
    .filter(({ image, copies }) => withoutPin(image) === withoutPin(name) && copies.length === 0)
    .flatMap(({ services }) => services);
  if (waiting.length === 0 || failures.length > 0) return;
  note(
    `warning: that is no help to ${waiting.join(", ")}: no machine has the build of ${withoutPin(name)} that was deployed. Push that one from where it is, or deploy again to run this one.\n`,
  );
}

/** `skein image prune`: what the hourly clean-up would remove in the end. */
export async function pruneImages(
  session: Session,
  { dryRun = false, yes }: YesFlag & { readonly dryRun?: boolean },
): Promise<void> {
  const prune = (body: { readonly dryRun: boolean }) =>
    session.client.call("pruneImages", { body, signal: session.signal });
  await confirmHarm(session, { yes: yes || dryRun }, "deletes", async () => {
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
  requireAll(pruned.failures);
}

function requireAll(
  failures: readonly { readonly node: string; readonly message: string }[],
): void {
  if (failures.length === 0) return;
  throw new CliError(
    "failed",
    failures.map(({ node, message }) => `${node}: ${message}`).join("\n"),
  );
}
