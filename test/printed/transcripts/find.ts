import { globSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { root } from "../../../scripts/run.ts";
import { type Block, parseBlocks } from "./parse.ts";
import type { PageSetup } from "./setup.ts";

/** The blocks of a page that run together, in one folder and on one cluster. */
export type Transcript = {
  /** The page's path, and the first section if the setup names some. */
  readonly name: string;
  readonly setup: PageSetup;
  readonly blocks: readonly Block[];
};

/** Each file in test/printed/pages/ exports a list of setups as `pages`. */
export const setups: readonly PageSetup[] = (
  await Promise.all(
    globSync(join(root, "test/printed/pages/*.ts"))
      .sort()
      .map(async (file): Promise<readonly PageSetup[]> => (await import(file)).pages),
  )
).flat();

export function findTranscripts(): readonly Transcript[] {
  return globSync(["README.md", "{docs,examples}/**/*.md"], { cwd: root })
    .sort()
    .flatMap((page) => findTranscriptsInPage(page, readFileSync(join(root, page), "utf8")));
}

/** For a test with hosts of its own: the transcript whose setup names that test in `runBy`. */
export function findTranscriptRunBy(testFile: string, page: string): Transcript {
  const test = relative(root, testFile);
  const found = findTranscripts().find(({ setup }) => setup.page === page && setup.runBy === test);
  if (found !== undefined) return found;
  throw new Error(`no setup in test/printed/pages/ says that ${test} runs commands of ${page}`);
}

/** A block belongs to the setup that names its section, or else to the one that names none. */
export function findTranscriptsInPage(
  page: string,
  text: string,
  known: readonly PageSetup[] = setups,
): readonly Transcript[] {
  const own = known.filter((setup) => setup.page === page);
  const rest = own.find(({ sections }) => sections === undefined) ?? { page };
  const bySetup = Map.groupBy(
    parseBlocks(text),
    ({ section }): PageSetup => own.find(({ sections }) => sections?.includes(section)) ?? rest,
  );
  return [...bySetup].flatMap(([setup, all]) => {
    const isRun = ({ language, savedAs }: Block) =>
      savedAs === undefined &&
      (language === "console" || (language === "sh" && setup.runsShBlocks === true));
    if (!all.some(isRun)) return [];
    const name = [page, ...(setup.sections?.slice(0, 1) ?? [])].join("#");
    const blocks = all.filter((block) => isRun(block) || block.savedAs !== undefined);
    return [{ name, setup, blocks }];
  });
}
