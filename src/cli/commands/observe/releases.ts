// Implements `skein history` without a service, which lists the releases of a project.

import type { ReleaseView } from "../../../api/contract/index.ts";
import { formatActor } from "../../../lib/format-actor.ts";
import { describeReleaseOutcome } from "../../../lib/release-outcome.ts";
import { formatList } from "../../../ui/model/formats.ts";
import { describeRemoval, listChangedMembers } from "../../../ui/model/releases.ts";
import { formatAge, formatTable } from "../../output/table.ts";
import { listProjectServices } from "../../project/project-services.ts";
import { CliError } from "../../session/cli-error.ts";
import { type Session, show } from "../../session/session.ts";

const maxListedServices = 5;
const maxListedFields = 5;

export async function listReleases(
  session: Session,
  { values = false }: { readonly values?: boolean },
): Promise<void> {
  if (values)
    throw new CliError("usage", "--values shows the revisions of one service. Name the service.");
  const { client, signal } = session;
  const { namespace, all } = await listProjectServices(session, "list");
  if (all.length === 0)
    throw new CliError("not_found", `Namespace "${namespace}" has no services. See: skein ls`);
  const releases = await client.call("listReleases", { params: { namespace }, signal });
  if (releases.length === 0) {
    session.note(
      `notice: ${namespace} has no releases yet. They begin with its next deploy of a Compose file. For the revisions of a service, name it.\n`,
    );
  }
  show(session, releases, () => (releases.length ? formatReleases(releases, session.now()) : ""));
}

function formatReleases(releases: readonly ReleaseView[], nowMs: number): string {
  return formatTable(
    ["RELEASE", "CREATED", "BY", "COMMIT", "CHANGE", "OUTCOME"],
    releases.map((release) => [
      String(release.number),
      `${formatAge(release.createdAt, nowMs)} ago`,
      formatAuthor(release),
      release.commit?.replace(/^([\da-f]{12})[\da-f]+/, "$1") ?? "-",
      formatChange(release),
      describeReleaseOutcome(release),
    ]),
  );
}

/** The commit of a Git source has its own column. */
function formatAuthor({ by }: ReleaseView): string {
  if (by === undefined) return "-";
  return by.source ? `source ${by.source.name}` : formatActor(by);
}

function formatChange(release: ReleaseView): string {
  const { cause, source, promotedFrom, removed } = release;
  if (cause === "earlier") return "what ran before the first release";
  const changes = listChangedMembers(release)
    .filter(({ exception }) => cause !== "rollback" || exception !== "database")
    .map((member) => formatMember(member, cause));
  const list = formatList(
    [...changes, ...removed.map((name) => `${name} (${describeRemoval(release)})`)],
    maxListedServices,
  );
  const prefixes = {
    deploy: "",
    secret: "new secret or config: ",
    rollback: `back to ${source}: `,
    image_update: "newer image: ",
    promotion: `from ${promotedFrom}: `,
  };
  // In the records of 0.6, a service that was removed later has lost its entries.
  return prefixes[cause] + (list || "services that were removed since");
}

function formatMember(
  { name, previous, isStopped, fields }: ReleaseView["services"][number],
  cause: ReleaseView["cause"],
): string {
  if (cause === "rollback" && isStopped) return `${name} (stopped)`;
  if (previous === undefined) return `${name} (${cause === "rollback" ? "restored" : "new"})`;
  if (fields === undefined) return `${name} (changed)`;
  const changed = fields.map(({ field }) => field);
  return `${name} (${formatList(changed, maxListedFields) || "redeployed"})`;
}
