import type { ParseManifestOptions } from "../../../compose/parse-manifest.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";

/** The options of a deploy that control file sync. */
export type FileSyncOptions = {
  readonly files: ParseManifestOptions;
  readonly isDryRun: boolean;
  /** A dry run that is compared with what is deployed, and so may lack files. */
  readonly onlyCompares?: boolean | undefined;
  /** Uploads only the paths that these services mount. */
  readonly only?: readonly ServiceSpec[] | undefined;
  /** Resolves files that the application has changed too. Absent: such a file fails the deploy. */
  readonly onConflict?: "keep" | "overwrite" | undefined;
};
