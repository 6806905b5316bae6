// Implements `skein secret` and `skein config-file`, which manage versioned secrets and configs.

import { isUtf8 } from "node:buffer";
import { buffer } from "node:stream/consumers";
import type { StoredValueView } from "../../../api/contract/index.ts";
import { refuseBlankSecrets } from "../../../client/deploy/secrets/blank-secrets.ts";
import { readSecretFile } from "../../../client/deploy/secrets/read-secret-file.ts";
import { formatBytes } from "../../../lib/units.ts";
import {
  maxValueBytes,
  type StoredValueKind,
} from "../../../model/spec/storage/stored-value-spec.ts";
import type { StoredValueName } from "../../../model/state/index.ts";
import { describeChanges } from "../../output/format-changes.ts";
import { formatAge, formatTable } from "../../output/table.ts";
import { followNamespaces } from "../../rollout/follow-namespaces.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive } from "../../session/confirm-destructive.ts";
import { confirmDropped, keyedFlag } from "../../session/confirm-dropped.ts";
import { asUserText } from "../../session/qualify-commands.ts";
import { qualifyResourceName, qualifyWriteTarget } from "../../session/qualify-names.ts";
import { type Session, show, warnWithoutQuorum } from "../../session/session.ts";

type SetOptions = YesFlag & {
  readonly file: string | undefined;
  readonly label?: readonly string[];
  readonly templateDriver?: string;
  /** Set by `create`. Scripts that generate a password on every run rely on the rejection. */
  readonly onlyNew?: boolean;
  readonly dryRun?: boolean;
  readonly detach?: boolean;
};

/** `skein secret|config-file set`. The content is never an argument, where `ps` would show it. */
export async function setStoredValue(
  session: Session,
  { kind, name }: StoredValueName,
  options: SetOptions,
): Promise<void> {
  const { file = "-", label, templateDriver, dryRun = false, detach } = options;
  const subject = `${kind} ${name}`;
  const settings = {
    ...(label && { labels: Object.fromEntries(label.map(parseLabel)) }),
    ...(templateDriver !== undefined && { isTemplate: parseTemplateDriver(templateDriver) }),
  };
  if (file === "-" && process.stdin.isTTY) {
    throw new CliError(
      "usage",
      `No value was given. Name the file that holds the ${subject}, or pipe its value in.`,
    );
  }
  const readOptions = { what: `the ${subject}`, maxBytes: maxValueBytes[kind] };
  const bytes = await readSecretFile(session, file, readOptions);
  const data = bytes.toString("base64");
  // The command before the pipe probably failed. Do not roll out an empty value.
  if (file === "-" && data === "") {
    throw new CliError(
      "usage",
      `Standard input for the ${subject} is empty. To store an empty value, name /dev/null.`,
    );
  }
  const { client, signal } = session;
  const known = await fetchValues(session, kind);
  if (options.onlyNew && known.some((each) => each.name === name)) {
    throw new CliError(
      "conflict",
      `The ${subject} already exists. To change it, use set instead of create.`,
    );
  }
  const value = {
    kind,
    name: options.onlyNew ? name : await qualifyWriteTarget(session, name, known),
  };
  if (file !== "/dev/null") {
    const source = file === "-" ? "standard input" : `the file ${file}`;
    await refuseBlankSecrets(session, [{ ...value, bytes, source }]);
  }
  if (settings.labels !== undefined) {
    const current = known.find((each) => each.name === value.name);
    await confirmDropped(session, options, {
      subject: `the labels of the ${kind} ${value.name}`,
      before: keyedFlag("--label", current?.labels),
      after: keyedFlag("--label", settings.labels),
    });
  }
  const body = { data, ...settings, dryRun };
  const stored = await client.call("putValue", { params: value, body, signal });
  show(session, stored, ({ version, isNew, changes }) =>
    [
      `${kind} ${value.name}: version ${version}${isNew ? "" : " (unchanged)"}\n`,
      changes.length > 0 ? describeChanges(stored, false) : "",
      dryRun ? "nothing was changed (dry run)\n" : "",
    ].join(""),
  );
  if (stored.isNew && stored.before?.goesWithUsers) {
    const remedy = "change its source as well, or write `external: true`";
    // `up` recognises the replaced value of a secret, but not of a config.
    const effect =
      kind === "secret"
        ? `the ${subject} comes from a manifest, whose old value is now ignored`
        : `the next \`skein up\` of its manifest sets the ${subject} again`;
    session.note(`notice: ${effect}; ${remedy}\n`);
  }
  if (kind === "secret" && stored.isNew && stored.before?.usedBy.length && !dryRun)
    await noteCertificate(session, value.name);
  if (!dryRun && !detach) await followNamespaces(session, stored.changes);
}

/** Notes that a certificate or key is served only once its counterpart matches. */
async function noteCertificate({ client, signal, note }: Session, name: string): Promise<void> {
  const { certificateSecretsOf } = await import("../../../model/spec/index.ts");
  const rule = (await client.call("listServices", { signal }))
    .flatMap(({ spec }) => spec.ingress)
    .find((each) => certificateSecretsOf(each).includes(name));
  if (rule === undefined) return;
  const other = certificateSecretsOf(rule).find((each) => each !== name);
  const condition =
    other === undefined ? "it is valid" : `it is valid and matches the secret ${other}`;
  note(`notice: ${rule.host} is served with it only if ${condition}. See: skein certificate ls\n`);
}

function parseLabel(text: string): readonly [string, string] {
  const [key = "", ...rest] = text.split("=");
  if (key === "")
    throw new CliError("usage", `--label takes KEY=VALUE, not "${text}". Add the key`);
  return [key, rest.join("=")];
}

function parseTemplateDriver(driver: string): boolean {
  if (driver === "golang" || driver === "none") return driver === "golang";
  throw new CliError(
    "usage",
    `--template-driver takes golang or none, not "${driver}". Use one of them, or leave the flag out`,
  );
}

export async function listStoredValues(session: Session, kind: StoredValueKind): Promise<void> {
  const { namespace } = session;
  const all = await fetchValues(session, kind);
  const isInNamespace = ({ name, usedBy }: StoredValueView) =>
    namespace === undefined ||
    name.startsWith(`${namespace}_`) ||
    usedBy.some((service) => service.startsWith(`${namespace}/`));
  const toRow = (view: StoredValueView) => {
    const current = currentVersionOf(view);
    const since = current === undefined ? "-" : formatAge(current.createdAt, session.now());
    return [view.name, String(current?.version ?? "staged"), since, formatUsers(view)];
  };
  show(session, all.filter(isInNamespace), (views) =>
    formatTable(["NAME", "VERSION", "AGE", "USED BY"], views.map(toRow)),
  );
  await warnWithoutQuorum(session);
}

export async function inspectStoredValue(
  session: Session,
  value: StoredValueName,
  { content }: { readonly content?: boolean },
): Promise<void> {
  const { client, signal } = session;
  const view = await findValue(session, value);
  const shown = currentVersionOf(view) ?? view.versions.at(-1);
  if (content && shown?.piece !== undefined) {
    const data = await buffer(client.download(shown.piece, { signal }));
    if (session.output === "json")
      session.print(`${JSON.stringify({ data: data.toString("base64") })}\n`);
    else if (isUtf8(data)) session.print(data.toString(), { verbatim: true });
    else
      throw new CliError("usage", `The config ${value.name} is not text. For base64, add --json`);
    return;
  }
  const rows = [
    ["version", `${shown?.version} (${shown?.state}), created ${shown?.createdAt}`],
    ...(shown?.piece
      ? [["content", `${formatBytes(shown.piece.size)}, ${shown.piece.digest}`]]
      : []),
    ...(shown?.isTemplate ? [["template", "golang"]] : []),
    [
      "labels",
      formatList(
        Object.entries(view.labels).map(([name, value]) => `${name}=${asUserText(value)}`),
      ),
    ],
    ["used by", formatUsers(view)],
    ["stays", view.goesWithUsers ? "while services use it" : "until it is removed"],
  ];
  show(session, view, () => formatTable([view.kind, view.name], rows));
}

export async function showStoredValueHistory(
  session: Session,
  value: StoredValueName,
): Promise<void> {
  const { versions } = await findValue(session, value);
  const rows = versions.map(({ version, createdAt, state, usedBy }) => [
    String(version),
    formatAge(createdAt, session.now()),
    state,
    formatList(usedBy),
  ]);
  show(session, versions, () => formatTable(["VERSION", "AGE", "STATE", "USED BY"], rows));
}

export async function removeStoredValues(
  session: Session,
  kind: StoredValueKind,
  texts: readonly string[],
  flags: YesFlag = {},
): Promise<void> {
  const known = await fetchValues(session, kind);
  const names = await Promise.all(texts.map((text) => qualifyResourceName(session, text, known)));
  const removed = [...new Set(names)];
  await confirmDestructive(session, flags, "permanently deletes", () =>
    known
      .filter(({ name }) => removed.includes(name))
      .map(({ name }) => `${kind} ${name}, with all its versions`),
  );
  for (const name of removed) {
    await session.client.call("removeValue", { params: { kind, name }, signal: session.signal });
    if (session.output !== "json") session.print(`removed ${kind} ${name}\n`);
  }
  show(session, { removed }, () => "");
}

async function fetchValues(
  { client, signal }: Session,
  kind: StoredValueName["kind"],
): Promise<readonly StoredValueView[]> {
  return await client.call("listValues", { query: { kind }, signal });
}

async function findValue(
  session: Session,
  { kind, name: text }: StoredValueName,
): Promise<StoredValueView> {
  const name = await qualifyResourceName(session, text, await fetchValues(session, kind));
  return await session.client.call("getValue", { params: { kind, name }, signal: session.signal });
}

function currentVersionOf({ versions }: StoredValueView) {
  return versions.find(({ state }) => state === "current");
}

function formatList(items: readonly string[]): string {
  return items.join(", ") || "-";
}

function formatUsers({ usedBy, volumes = [] }: StoredValueView): string {
  return formatList(usedBy.length > 0 ? usedBy : volumes.map((name) => `backups of ${name}`));
}
