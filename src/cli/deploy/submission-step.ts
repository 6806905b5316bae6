import type { ParseManifestOptions } from "../../compose/parse-manifest.ts";
import type { Manifest, ServiceSpec } from "../../model/spec/index.ts";
import type { Session } from "../session/session.ts";

export type SubmissionOptions = {
  /** Nothing is changed, here or in the cluster. */
  readonly isDryRun: boolean;
  /** Whose version counts of a delivered file that the application has changed too. */
  readonly onConflict?: "keep" | "overwrite" | undefined;
  /** Whether all images are built, or none; absent: those that are missing. */
  readonly build?: boolean | undefined;
  /** In place of the pull policies. */
  readonly pull?: string | undefined;
  /** False: the logins that Docker has here stay here. */
  readonly registryAuth?: boolean | undefined;
  /** A config or secret that services use stays as it is, since a change would roll them. */
  readonly keepsValuesInUse?: boolean | undefined;
  /** Those of the manifest that are submitted; absent: all. */
  readonly only?: readonly ServiceSpec[] | undefined;
  /** What the manifest was read from: its directory, its variables. */
  readonly files: ParseManifestOptions;
};

/** Between reading and submitting. With a manifest that does not need it, it asks no daemon. */
export type SubmissionStep = (
  session: Session,
  manifest: Manifest,
  options: SubmissionOptions,
) => Promise<Manifest>;
