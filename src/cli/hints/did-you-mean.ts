// Adds "Did you mean" suggestions to not-found errors.

import type { Command } from "commander";
import { editDistance, findClosestMatch } from "../../lib/did-you-mean.ts";
import { messageOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { suggestDeployedName } from "../project/deployed-name-hint.ts";
import type { GlobalOptions } from "../project/process-session.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { serviceNamesOf } from "../session/sidecars.ts";
import { explainTaskName, takesTasks } from "./task-for-service.ts";

const maxSuggestions = 5;
/** A hint must not delay the error for long. */
const timeoutMs = 3_000;

type Lister = (cluster: Pick<Session, "client" | "signal">) => Promise<readonly string[]>;

const nameOf = ({ name }: { readonly name: string }) => name;
const keyOf = (each: { readonly namespace: string; readonly name: string }) =>
  `${each.namespace}/${each.name}`;

const services: Lister = async ({ client, signal }) =>
  (await client.call("listServices", { query: {}, signal })).flatMap((service) =>
    serviceNamesOf(service).map((name) => keyOf({ ...service, name })),
  );
const tasks: Lister = async ({ client, signal }) =>
  (await client.call("listTasks", { query: {}, signal })).map(keyOf);
const nodes: Lister = async ({ client, signal }) =>
  (await client.call("listNodes", { signal })).map(nameOf);
const namespaces: Lister = async ({ client, signal }) =>
  (await client.call("listNamespaces", { signal })).map(({ namespace }) => namespace);
const volumes: Lister = async ({ client, signal }) =>
  (await client.call("listVolumes", { signal })).volumes.map(nameOf);
const images: Lister = async ({ client, signal }) =>
  (await client.call("listImages", { signal })).images.map(({ image }) => image.replace(/@.*/, ""));
const hosts: Lister = async ({ client, signal }) =>
  (await client.call("listCertificates", { signal })).map(({ host }) => host);
const tokens: Lister = async ({ client, signal }) =>
  (await client.call("listTokens", { signal })).map(({ id }) => id);
const values =
  (kind: "secret" | "config" | "login"): Lister =>
  async ({ client, signal }) =>
    (await client.call("listValues", { query: { kind }, signal })).map(({ name }) =>
      name.replace(/.*@/, ""),
    );

/** Name sources by help placeholder. For a plain `NAME`, the key is the parent command. */
const listers: Readonly<Record<string, readonly Lister[]>> = {
  SERVICE: [services, tasks],
  OBJECT: [services, tasks, nodes],
  NODE: [nodes],
  NAMESPACE: [namespaces],
  NS: [namespaces],
  "-n": [namespaces],
  VOLUME: [volumes],
  IMAGE: [images],
  HOST: [hosts],
  REGISTRY: [values("login")],
  ID: [tokens],
  job: [services],
  cron: [services],
  secret: [values("secret")],
  "config-file": [values("config")],
};

type NameArgument = { readonly kind: string; readonly text: string };

/** Returns a not-found error extended with the existing names closest to the arguments. */
export async function withNameSuggestions(
  session: Session,
  command: Command,
  error: unknown,
): Promise<unknown> {
  const message = messageOf(error);
  if (error instanceof CliError && error.reason === "has_suggestion") return error;
  const messageWords = new Set(message.split(/[\s"/,]+|[.:](?:\s|$)/));
  const typed = [
    { kind: "-n", text: typedNamespace(session, command) },
    ...collectNameArguments(command),
  ];
  const isMentioned = ({ text }: NameArgument) =>
    [...text.split("/"), text.replace(/\.[^.]*$/, "")].some(
      (part) => part !== "" && messageWords.has(part),
    );
  const mentioned = typed.filter(isMentioned);
  const signal = timeoutSignal(timeoutMs, session.signal);
  for (const { text } of mentioned.filter(({ kind }) => listers[kind]?.includes(tasks))) {
    const limitedSession = { ...session, signal };
    const better = await explainTaskName(limitedSession, command, { text, message }).catch(
      () => undefined,
    );
    if (better !== undefined) return new CliError("not_found", better, { cause: error });
  }
  const found = await findSimilar(session, mentioned);
  const isForServices = !takesTasks(command) && mentioned.some(({ kind }) => kind === "SERVICE");
  const similar = isForServices
    ? [...new Set(found.map((name) => name.replace(/\.\d+$/, "")))]
    : found;
  // These commands look services up in the file, where another project name would not help.
  const takesServices =
    command.registeredArguments[0]?.name().startsWith("SERVICE") &&
    !["up", "once", "build"].includes(command.name());
  const whole = mentioned.find(({ text }) => similar.some((name) => name.startsWith(`${text}/`)));
  // Whoever has named a preview that is gone must not be led to repeat `down` for production.
  const mayMeanOtherProject = takesServices && typedNamespace(session, command) === "";
  const more =
    (whole && suggestNamespaceFlag(command.name(), whole.text)) ??
    didYouMean(similar) ??
    (mayMeanOtherProject ? await suggestOtherProjectName(session) : undefined);
  if (more === undefined) return error;
  return new CliError("not_found", `${message}\n${more}`, { cause: error });
}

/** Suggests `-n` for commands that act on a project when no service is named. */
function suggestNamespaceFlag(verb: string, namespace: string): string | undefined {
  if (["ps", "logs"].includes(verb)) return `For the namespace, write -n ${namespace}`;
  if (!["stop", "start", "restart"].includes(verb)) return undefined;
  return `For that project: skein ${verb} -n ${namespace}`;
}

/** Suggests similar namespaces after an empty list, which is not an error. */
export async function noteSimilarNamespaces(session: Session, text: string): Promise<void> {
  const next =
    (await suggestOtherProjectName(session)) ??
    didYouMean(await findSimilar(session, [{ kind: "-n", text }])) ??
    "See: skein ns ls";
  session.note(`Namespace "${text}" is empty or does not exist. ${next}\n`);
}

function didYouMean(similar: readonly string[]): string | undefined {
  return similar.length === 0 ? undefined : `Did you mean ${similar.join(", ")}?`;
}

function suggestOtherProjectName(session: Session): Promise<string | undefined> {
  const signal = timeoutSignal(timeoutMs, session.signal);
  return suggestDeployedName({ ...session, signal }).catch(() => undefined);
}

/** Empty if the namespace comes from a folder or file, and so cannot be a typo. */
function typedNamespace({ namespace = "" }: Session, command: Command): string {
  const given = command.optsWithGlobals<GlobalOptions>();
  return given.namespace === undefined && (given.here || given.file) ? "" : namespace;
}

function collectNameArguments(command: Command): readonly NameArgument[] {
  const given = [
    ...command.registeredArguments.map((argument, index) => ({
      placeholder: argument.name() === "NAME" ? (command.parent?.name() ?? "") : argument.name(),
      value: command.processedArgs[index],
    })),
    ...command.options.map((option) => ({
      placeholder: option.flags.split("<")[1] ?? "",
      value: command.getOptionValue(option.attributeName()),
    })),
  ];
  return given.flatMap(({ placeholder, value }) =>
    [value ?? []].flat().map((text) => {
      // An argument of `cp`, such as `web:/etc`.
      const service = /^(?:FROM|TO)$/.test(placeholder) && /^([^:]+):/.exec(String(text))?.[1];
      if (service) return { kind: "SERVICE", text: service };
      const kind = /^[\w-]*/.exec(placeholder)?.[0] ?? "";
      return { kind, text: String(text).replace(/=.*/, "") };
    }),
  );
}

/** Returns suggestions for the first argument that does not exist and has similar names. */
async function findSimilar(
  session: Session,
  typed: readonly NameArgument[],
): Promise<readonly string[]> {
  const signal = timeoutSignal(timeoutMs, session.signal);
  for (const { kind, text } of typed) {
    const lists = (listers[kind] ?? [])
      .filter((list) => list !== tasks || text.includes("."))
      .map((list) => list({ client: session.client, signal }).catch(() => []));
    const known = (await Promise.all(lists)).flat();
    const isExact = (name: string) =>
      name === text ||
      (session.namespace === undefined
        ? name.endsWith(`/${text}`)
        : name === `${session.namespace}/${text}`);
    const similar = known.some(isExact) ? [] : rankSimilar(text, known);
    if (similar.length > 0) return kind === "-n" ? similar.map((name) => `-n ${name}`) : similar;
  }
  return [];
}

/** Ranks names by edit distance. The namespace prefix may be wrong or missing. */
function rankSimilar(text: string, known: readonly string[]): readonly string[] {
  const bare = (name: string) => name.slice(name.lastIndexOf("/") + 1);
  const word = bare(text);
  const scored = [...new Set(known)].flatMap((name) => {
    const forms = [bare(name), name.slice(name.indexOf("_") + 1)];
    const form =
      findClosestMatch(word, forms) ??
      forms.find((each) => word.length >= 3 && each.startsWith(word));
    if (form === undefined) return [];
    return [
      { name, distance: editDistance(text, word === text ? form : name, Number.POSITIVE_INFINITY) },
    ];
  });
  return scored
    .sort((a, b) => a.distance - b.distance)
    .slice(0, maxSuggestions)
    .map(nameOf);
}
