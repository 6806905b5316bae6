// The defaults and checks of a source's settings.

import { ApiError } from "../../api/contract/problem.ts";
import { describeRef } from "../../lib/git-names.ts";
import { formatBytes } from "../../lib/units.ts";
import { type SourceSpec, sourceSchemas } from "../../model/state/automation/source.ts";
import { validateNamespaceName } from "../../model/state/validate-names.ts";
import { findChartHostProblems } from "./charts/chart-hosts.ts";
import { parseRemoteUrl } from "./render/remote-url.ts";
import type { Remote, RemoteRefs } from "./render/rendered.ts";

/** Without `ref`, they mean the default branch. */
type Settings = Omit<SourceSpec, "ref"> & { readonly ref?: string | undefined };
type Credentials = Readonly<Record<string, string | undefined>>;

/** The interval leaves 15 s of a minute for the sync. */
const defaults = { path: ".", intervalMs: 45_000, prunes: true, selfHeals: false };
/** Every status update repeats the spec. */
const maxSettingsBytes = 128 * 1024;
const minSecretLength = 16;

export function completeSettings(given: object, credentials: Credentials): Settings {
  const settings = sourceSchemas.spec.partial({ ref: true }).parse({ ...defaults, ...given });
  const namespaces = [settings.namespace ?? [], settings.allowedNamespaces ?? []].flat();
  const [problem] = [
    ...namespaces.flatMap((name) => validateNamespaceName(name) ?? []),
    ...findProblems(settings, credentials),
    ...findChartHostProblems(settings.chartHosts),
    ...findWebhookHostProblems(settings, credentials),
  ];
  if (problem !== undefined) throw new ApiError("invalid", problem);
  return settings;
}

/** Leaves out the optional settings that have their default, so that equal settings are stored alike. */
export function withoutDefaults(name: string, settings: Settings): Settings {
  const {
    namespace = name,
    allowedNamespaces = [],
    allowsCluster,
    refusesPlaintext,
    ageRecipients = [],
    chartHosts = [],
    webhookHost,
    ...rest
  } = settings;
  const others = [...new Set(allowedNamespaces)].filter((other) => other !== namespace);
  return {
    ...rest,
    ...(namespace !== name && { namespace }),
    ...(others.length > 0 && { allowedNamespaces: others }),
    ...(allowsCluster && { allowsCluster }),
    ...(refusesPlaintext && { refusesPlaintext }),
    ...(ageRecipients.length > 0 && { ageRecipients }),
    ...(chartHosts.length > 0 && { chartHosts }),
    ...(webhookHost && { webhookHost }),
  };
}

function* findProblems(settings: Settings, credentials: Credentials): Iterable<string> {
  const { url, path, knownHosts, caCertificate } = settings;
  const { username, password, sshKey, webhookSecret } = credentials;
  if (parseRemoteUrl(url).protocol === "ssh") {
    if (!sshKey) yield `${url} needs a private key. Give it with --ssh-key.`;
    if (!knownHosts)
      yield `${url} needs a pinned host key. Fetch it with ssh-keyscan, verify it, and give it with --known-hosts.`;
    if (username || password || caCertificate)
      yield `${url} uses SSH. Leave out --username, --password-file and --ca-file.`;
  } else if (sshKey || knownHosts) {
    yield `${url} uses HTTPS. Leave out --ssh-key and --known-hosts, or use the SSH URL.`;
  }
  if (path.startsWith("/") || path.split("/").includes(".."))
    yield `The path ${path} is not inside the repository. Write it relative to the repository's root.`;
  if (webhookSecret && webhookSecret.length < minSecretLength)
    yield `The webhook secret has fewer than ${minSecretLength} characters. Create one with: openssl rand -hex 32`;
  if (JSON.stringify(settings).length > maxSettingsBytes)
    yield `The settings exceed ${formatBytes(maxSettingsBytes)}. Move variables and values into the repository.`;
}

function* findWebhookHostProblems(
  { webhookHost }: Settings,
  { webhookSecret }: Credentials,
): Iterable<string> {
  if (!webhookHost) return;
  if (!webhookHost.split(".").every((label) => /^[a-z\d](?:[a-z\d-]{0,61}[a-z\d])?$/.test(label)))
    yield `--webhook-host: "${webhookHost}" is not a host name. Write it in lower case, without scheme, port or path.`;
  if (!webhookSecret)
    yield `Webhooks on ${webhookHost} need a secret. Give it with --webhook-secret-file.`;
}

export function toRemote(
  { url, knownHosts, caCertificate }: Settings,
  { username, password, sshKey }: Credentials,
): Remote {
  return { url, knownHosts, caCertificate, username, password, sshKey };
}

export function resolveRef(settings: Settings, { commits, defaultBranch }: RemoteRefs) {
  const { ref = defaultBranch } = settings;
  const commit = ref && commits.get(ref);
  if (ref && commit) return { ref, commit };
  throw new ApiError("invalid", describeMissingRef(settings));
}

export function describeMissingRef({ url, ref }: Settings): string {
  return `The repository ${url} has no ${ref ? describeRef(ref) : "default branch"}. Push it, or choose another with --branch or --tag.`;
}
