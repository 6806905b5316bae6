// Qualifies short object names with the project in the current folder.

import { agrees, type YesFlag } from "./confirm.ts";
import { claimantOf, findService, type Session, servicesCalled } from "./session.ts";

/**
 * Resolves `web.2` to `shop/web.2` if the project has `web`. Other event objects stay unchanged.
 */
export async function objectInProject(session: Session, text: string): Promise<string> {
  if (text.includes("/")) return text;
  const { client, signal } = session;
  const services = await client.call("listServices", {
    query: { namespace: session.namespace },
    signal,
  });
  const service = services.some(({ name }) => name === text) ? text : text.replace(/\.[^.]*$/, "");
  if (servicesCalled(services, service).some(({ name }) => name !== service)) {
    const found = await findService(session, service);
    return `${found.namespace}/${found.name}${text.slice(service.length)}`;
  }
  if (session.namespace !== undefined) return text;
  const project = await session.project?.();
  const isOwn =
    services.some(({ namespace, name }) => namespace === project && name === service) ||
    (await claimantOf(session, service)) !== undefined;
  return isOwn ? `${project}/${text}` : text;
}

type Named = readonly { readonly name: string }[];

/**
 * Resolves a volume, secret or config `data` to the project's `shop_data`, unless `data` exists.
 */
export async function nameInProject(session: Session, text: string, known: Named): Promise<string> {
  const alike = known.map(({ name }) => name).filter((name) => name.endsWith(text));
  if (alike.every((name) => name === text)) return text;
  const namespace = await session.project?.();
  const own = `${namespace}_${text}`;
  if (namespace === undefined || !alike.includes(own)) return text;
  if (!alike.includes(text)) return own;
  session.note(`notice: using the one named exactly "${text}"; this project's is ${own}\n`);
  return text;
}

/** Resolves a name for a command that can also create it. The user has to decide which is meant. */
export async function nameToFill(
  session: Session,
  text: string,
  known: Named,
  { yes }: YesFlag = {},
): Promise<string> {
  const own = await nameInProject(session, text, known);
  if (own === text) return text;
  const question = `This project has ${own}. Use it instead of creating a new "${text}"?`;
  if (session.ask !== undefined && !yes) return (await agrees(session, { question })) ? own : text;
  session.note(`notice: "${text}" is new; this project's is named ${own}\n`);
  return text;
}
