import type { Abortable } from "../../../../lib/index.ts";
import type { RenderSettings } from "../rendered.ts";
import type { Checkout } from "./checkout.ts";
import type { Decryptor } from "./sops.ts";

/** The inputs that the renderers of all formats share. Paths are relative to the repository. */
export type RenderContext = Abortable & {
  readonly settings: RenderSettings;
  readonly checkout: Checkout;
  readonly decryptor: Decryptor;
  readonly directory: string;
  /** The files that the settings name, if any. */
  readonly files: readonly string[];
  /** A keyed hash of a JSON value. */
  readonly digest: (value: unknown) => string;
  readonly warn: (text: string) => void;
};
