// Implements `skein owner`: lists, sets and releases the namespace that owns a shared resource.

import {
  type Resource,
  resourceKey,
  resourceKinds,
} from "../../../model/state/admission/resource.ts";
import { formatTable } from "../../output/table.ts";
import { CliError } from "../../session/cli-error.ts";
import { rethrowAsOldDaemon } from "../../session/old-daemon.ts";
import { type Session, show } from "../../session/session.ts";
import { validateNamespace } from "../../session/validate-namespace.ts";

/** `skein owner ls` */
export async function listOwners(session: Session): Promise<void> {
  const { client, namespace, signal } = session;
  const owners = await client
    .call("listOwners", { query: { namespace }, signal })
    .catch(rethrowAsOldDaemon);
  show(session, owners, (rows) =>
    formatTable(
      ["KIND", "NAME", "OWNER", "USED BY"],
      rows.map((row) => [
        row.kind,
        row.name,
        row.namespace ?? "(admins)",
        row.usedBy.join(",") || "-",
      ]),
    ),
  );
}

/** `skein owner set KIND NAME NAMESPACE` */
export async function setOwner(session: Session, args: readonly string[]): Promise<void> {
  const { client, signal } = session;
  const owner = { ...parseResource(args), namespace: validateNamespace(args[2] ?? "") };
  await client.call("setOwners", { body: { owners: [owner] }, signal }).catch(rethrowAsOldDaemon);
  show(session, owner, () => `${resourceKey(owner)} belongs to ${owner.namespace}\n`);
}

/** `skein owner release KIND NAME` */
export async function releaseOwner(session: Session, args: readonly string[]): Promise<void> {
  const { client, signal } = session;
  const body = parseResource(args);
  await client.call("releaseOwner", { body, signal }).catch(rethrowAsOldDaemon);
  show(session, { released: body }, () => `released ${resourceKey(body)}\n`);
}

function parseResource([text, name = ""]: readonly string[]): Resource {
  const kind = resourceKinds.find((each) => each === text);
  if (kind !== undefined) return { kind, name };
  throw new CliError(
    "usage",
    `"${text}" is not a kind of resource. Use one of: ${resourceKinds.join(", ")}`,
  );
}
