import { join } from "node:path";
import { writeFileAtomic } from "../../../lib/io/atomic-file.ts";
import { readJsonStateFile } from "../../../transport/io/state-file.ts";
import { type GenerationFile, noGenerations, storedGenerationsSchema } from "./generation-store.ts";

export const generationsFileName = "generations.json";

/** A data directory has no such file until its node has had a peer, under release 0.5 or later. */
export function openGenerationFile(dataDirectory: string): GenerationFile {
  const file = join(dataDirectory, generationsFileName);
  return {
    load: () => readJsonStateFile(file, storedGenerationsSchema) ?? noGenerations,
    save: (content) => writeFileAtomic(file, JSON.stringify(content)),
  };
}
