// The inputs and results of fetching and rendering a commit.

import type { DeployContext } from "../../../api/client/deploy-context.ts";
import type { ManifestObject } from "../../../features/kubernetes/client/manifests.ts";
import { CodedError } from "../../../lib/index.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import type { RemoteChart } from "../charts/remote-chart.ts";

/** A repository and the means to access it. */
export type Remote = {
  readonly url: string;
  /** Lines of a `known_hosts` file. Required for SSH. */
  readonly knownHosts?: string | undefined;
  /** PEM. Replaces the system's certificate authorities. */
  readonly caCertificate?: string | undefined;
  readonly username?: string | undefined;
  readonly password?: string | undefined;
  readonly sshKey?: string | undefined;
};

export type RemoteRefs = {
  /** The commit of each branch and tag, by its full name. */
  readonly commits: ReadonlyMap<string, string>;
  /** Such as `refs/heads/main`. */
  readonly defaultBranch: string | undefined;
};

export type RenderSettings = {
  readonly namespace: string;
  /** A directory or file in the repository. */
  readonly path: string;
  /** Compose files, manifests or Helm values files, relative to `path`. */
  readonly files?: readonly string[] | undefined;
  readonly profiles?: readonly string[] | undefined;
  readonly variables?: Readonly<Record<string, string>> | undefined;
  /** YAML that overrides the values files. */
  readonly helmValues?: string | undefined;
  readonly allowsBuilds?: boolean | undefined;
  readonly release?: string | undefined;
  /** It can also decrypt the files for these namespaces. */
  readonly allowedNamespaces?: readonly string[] | undefined;
  readonly chartHosts?: readonly string[] | undefined;
  readonly refusesPlaintext?: boolean | undefined;
  /** Imported age identities. */
  readonly ageKeys?: readonly string[] | undefined;
};

/**
 * Identifies everything that a resource is made from. It is the same on every node and at every
 * commit that changes only other files. It is keyed, so it reveals no secret.
 */
type Digested = { readonly digest: string };

export type PrepareRequest = {
  /** The names of the services to prepare. */
  readonly only: readonly string[];
  /** Images to use instead of building, by build digest, from an earlier {@link Prepared}. */
  readonly images?: Readonly<Record<string, string>> | undefined;
  readonly isDryRun: boolean;
  /** Whether services that the files no longer declare are removed with this deploy. */
  readonly removeOrphans: boolean;
};

export type Prepared = {
  readonly services: readonly ServiceSpec[];
  /** The staged secrets of certificates and backups. */
  readonly secrets?: { name: string; version: number }[];
  /** The pinned images of the project's builds, by build digest. */
  readonly images: Readonly<Record<string, string>>;
};

/** Ends the names of the secrets that hold the decrypted values of a Compose project. */
export const sealedSuffix = ".sealed";

export type RenderedCompose = {
  readonly format: "compose";
  /** As compiled: builds, local files and secrets are not resolved yet. Never empty. */
  readonly services: readonly (Digested & { readonly spec: ServiceSpec })[];
  /** Builds and uploads what the services refer to, and returns the specs to apply. */
  readonly prepare: (
    context: Pick<DeployContext, "client" | "note" | "signal">,
    request: PrepareRequest,
  ) => Promise<Prepared>;
};

export type RenderedObjects = {
  readonly format: "manifests" | "kustomize" | "helm";
  /** Never empty. A chart may give other content for the same digest, such as a random password. */
  readonly objects: readonly (Digested & ManifestObject)[];
};

/** What Helm has rendered, as text. */
export type ChartText = {
  readonly manifest: string;
  readonly hooks: readonly { readonly path: string; readonly manifest: string }[];
};

export type ChartOutput = {
  /** Never empty. */
  readonly objects: readonly ManifestObject[];
  readonly hooks: readonly ManifestObject[];
  readonly warnings: readonly string[];
  /** A keyed hash of the chart's inputs and the manifest. */
  readonly signature: string;
};

/** A chart that is ready for Helm. Its objects depend on the cluster, so the sync renders them. */
export type RenderedChart = Digested & {
  readonly format: "chart";
  /** Unlike `digest`, it changes with a comment in a values file. See legacy-templated-chart.ts. */
  readonly filesDigest: string;
  /** Undefined unless the source names it. */
  readonly release: string | undefined;
  /** In the repository. */
  readonly directory: string;
  /** What the sandbox needs: the checkout on this node, and the files that stay in memory. */
  readonly checkout: string;
  readonly files: ReadonlyMap<string, string | Uint8Array>;
  /** The dependencies that the checkout still lacks. */
  readonly remoteCharts: readonly RemoteChart[];
  /** Helm's arguments for the chart and its values. */
  readonly arguments: readonly string[];
  /** Parses and checks the objects. @throws RenderError */
  readonly readOutput: (text: ChartText) => Promise<ChartOutput>;
};

type DownloadableChart = RenderedChart & {
  /** Call it only if Helm has to run, so that other syncs need no registry. @throws RenderError */
  readonly downloadCharts: () => Promise<void>;
};

/** Disposing deletes the checkout. */
export type Rendered = (RenderedCompose | RenderedObjects | DownloadableChart) &
  AsyncDisposable & {
    readonly commit: string;
    /** The first line of the commit message. */
    readonly subject: string;
    readonly warnings: readonly string[];
    /** Removes this commit's decrypted values from a message. */
    readonly redact: (text: string) => Promise<string>;
  };

/**
 * The message contains no credential or decrypted value.
 * - `fetch_failed`, `unavailable` (the node lacks a program, or ran out of time): a retry may help.
 * - `too_large`, `render_failed`: the same commit and settings would fail again.
 */
export class RenderError extends CodedError<
  "fetch_failed" | "unavailable" | "too_large" | "render_failed"
> {}

export function renderFailure(message: string): RenderError {
  return new RenderError("render_failed", message);
}
