import type { Abortable } from "../../lib/index.ts";
import type { Entry } from "./listing.ts";
import type { Found, Step } from "./merge.ts";

export type ChangeOptions = Abortable & {
  readonly bytesOf: (file: Entry) => Promise<Uint8Array>;
  /** The volume holds one file, which containers mount by itself. */
  readonly isFile: boolean;
};

/** The files of one volume. No symbolic link in it leads anybody to a file of the machine. */
export interface Folder {
  /** Differs once the volume has been removed and made again, as far as that can be told. */
  readonly identity: string;
  /** Where the engine has it. */
  readonly mountpoint: string;
  /** What is not there is left out. With each path, its directories have to be asked for. */
  look(paths: readonly string[], options: Abortable): Promise<ReadonlyMap<string, Found>>;
  /** Those of the steps that {@link change} cannot take. */
  impossible(steps: readonly Step[]): readonly Step[];
  change(steps: readonly Step[], options: ChangeOptions): Promise<void>;
  /** Tells when something may have been written to these; undefined where it cannot. */
  watch(paths: readonly string[], listener: () => void): Promise<Disposable | undefined>;
}
