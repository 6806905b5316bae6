// Qualifies short object names with the project in the current folder.

import { CliError } from "./cli-error.ts";
import { askYesNo, type YesFlag } from "./confirm.ts";
import { resolvePod, selectTask } from "./find-task.ts";
import { findDefiningProject, matchServices, resolveService, type Session } from "./session.ts";

/**
 * Resolves `web.2` to `shop/web.2` if the project has `web`. Other event objects stay unchanged.
 */
export async function qualifyEventObject(session: Session, text: string): Promise<string> {
  if (text.includes("/")) return text;
  const { client, signal } = session;
  const services = await client.call("listServices", {
    query: { namespace: session.namespace },
    signal,
  });
  const mayBePod =
    services.some(({ spec }) => spec.owner) && services.every(({ name }) => name !== text);
  const pod = mayBePod && (await resolvePod(session, text));
  if (pod) return (await selectTask(session, pod)).id;
  const service = services.some(({ name }) => name === text) ? text : text.replace(/\.[^.]*$/, "");
  if (matchServices(services, service).some(({ name }) => name !== service)) {
    const found = await resolveService(session, service);
    return `${found.namespace}/${found.name}${text.slice(service.length)}`;
  }
  if (session.namespace !== undefined) return text;
  const project = await session.project?.();
  const isOwn =
    services.some(({ namespace, name }) => namespace === project && name === service) ||
    (await findDefiningProject(session, service)) !== undefined;
  return isOwn ? `${project}/${text}` : text;
}

/** A volume, secret or config, with whatever its view says about its users. */
type Resource = {
  readonly name: string;
  readonly namespace?: string | null | undefined;
  /** Service keys, such as `shop/web`. */
  readonly services?: readonly string[];
  readonly usedBy?: readonly string[];
  readonly labels?: Readonly<Record<string, string>>;
};
export type Named = readonly Resource[];

/**
 * Refuses a bare name, such as that of an external volume, if only other projects use the object.
 * A name like `shop_data` says whose it is, as `shop/web` does.
 */
async function assertStaysInProject(session: Session, name: string, known: Named): Promise<void> {
  const namespaces = new Set(known.filter((each) => each.name === name).flatMap(listNamespaces));
  const isQualified = namespaces.values().some((namespace) => name.startsWith(`${namespace}_`));
  if (namespaces.size === 0 || isQualified) return;
  const project = await session.projectToChange?.();
  if (project === undefined || namespaces.has(project) || name.startsWith(`${project}_`)) return;
  const [other] = namespaces;
  throw new CliError(
    "usage",
    `"${name}" is used by ${[...namespaces].join(" and ")}, and not by the project ${project}. To change it all the same, add -n ${other} to this command.`,
  );
}

function listNamespaces({ namespace, services = [], usedBy = [], labels }: Resource): string[] {
  const ofUsers = [...services, ...usedBy].map((key) => key.split("/")[0]);
  return [...ofUsers, namespace, labels?.["skein.namespace"]].filter(
    (each) => typeof each === "string",
  );
}

/**
 * Resolves a volume, secret or config `data` to the project's `shop_data`, unless `data` exists.
 */
export async function qualifyResourceName(
  session: Session,
  text: string,
  known: Named,
): Promise<string> {
  await assertStaysInProject(session, text, known);
  const candidates = known.map(({ name }) => name).filter((name) => name.endsWith(text));
  if (candidates.every((name) => name === text)) return text;
  const namespace = await session.project?.();
  const qualified = `${namespace}_${text}`;
  if (namespace === undefined || !candidates.includes(qualified)) return text;
  if (!candidates.includes(text)) return qualified;
  session.note(
    `notice: using the one named exactly "${text}"; this project's is ${qualified}. Write that name to use it.\n`,
  );
  return text;
}

/** Resolves a name for a command that can also create it. The user has to decide which is meant. */
export async function qualifyWriteTarget(
  session: Session,
  text: string,
  known: Named,
  { yes }: YesFlag = {},
): Promise<string> {
  const qualified = await qualifyResourceName(session, text, known);
  if (qualified === text) return text;
  const question = `This project has ${qualified}. Use it instead of creating a new "${text}"?`;
  if (session.ask !== undefined && !yes)
    return (await askYesNo(session, { question })) ? qualified : text;
  throw new CliError(
    "usage",
    `"${text}" does not exist, but this project has ${qualified}. Nothing was changed. Write that name to use it. To create "${text}", run the command in a terminal without --yes, or outside the project.`,
  );
}
