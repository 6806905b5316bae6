import { messageOf } from "../../src/lib/index.ts";
import { type Exception, exceptions } from "./exceptions.ts";
import { fill } from "./fill.ts";
import type { Printed } from "./find.ts";
import { read, shop, smallShop } from "./project.ts";
import { type Situation, situations } from "./situations.ts";

/** A line to run, shared by all locations that print it in the same situation. */
export type Trial = {
  readonly line: string;
  readonly stage: NonNullable<Situation["stage"]>;
  /** An index into `situations`. */
  readonly situation: number;
  readonly manifest: string;
  readonly folder: "shop" | "elsewhere";
  readonly places: string[];
};

export function plan(all: readonly Printed[]) {
  const trials = new Map<string, Trial>();
  const excepted = new Map<Exception, Printed[]>();
  const problems: string[] = [];
  for (const printed of all) {
    const { text, file } = printed;
    const place = `${file}:${printed.line}`;
    const exception = exceptions.find((each) => applies(each, text, file));
    if (exception !== undefined) {
      excepted.getOrInsert(exception, []).push(printed);
      continue;
    }
    try {
      for (const trial of fill(printed).map((line) => trialOf(line, printed))) {
        trials.getOrInsert(JSON.stringify(trial), trial).places.push(place);
      }
    } catch (error) {
      problems.push(`${place}: no test runs \`${text}\`: ${messageOf(error)}`);
    }
  }
  // Sort by manifest to minimize deployments.
  const order = (a: Trial, b: Trial) =>
    a.manifest.localeCompare(b.manifest) || a.situation - b.situation;
  return { trials: [...trials.values()].sort(order), excepted, problems };
}

/** Keeps each line once per situation and folder, with its smallest manifest. */
export function oncePerLine(trials: readonly Trial[]): readonly Trial[] {
  const size = ({ manifest }: Trial) =>
    [shop, smallShop].includes(manifest) ? 0 : tasksOf(manifest);
  const alike = Map.groupBy(
    trials,
    ({ line, situation, folder }) => `${situation} ${folder} ${line}`,
  );
  const chosen = new Set(
    alike.values().map((some) => some.toSorted((a, b) => size(a) - size(b))[0]),
  );
  return trials.filter((trial) => chosen.has(trial));
}

function tasksOf(manifest: string): number {
  return Object.values(read(manifest).services).reduce(
    (sum, { deploy }) => sum + (deploy?.replicas ?? 1),
    0,
  );
}

function applies(
  { fits, printedIn }: Pick<Situation, "fits" | "printedIn">,
  line: string,
  file: string,
): boolean {
  return (
    fits.test(line.replace(/^(?:sudo |[A-Z_]+=\S+ |bin\/)+/, "")) && (printedIn?.test(file) ?? true)
  );
}

function trialOf(line: string, printed: Printed): Trial {
  const index = situations.findIndex((each) => applies(each, line, printed.file));
  const situation = situations[index];
  if (situation === undefined) {
    throw new Error(
      "add the state in which it applies to test/printed/situations.ts, or the test that runs it to exceptions.ts",
    );
  }
  const { stage = "services", readsFile } = situation;
  const words = printed.text.split(/\W+|_/);
  const isAbout = (manifest: string) => {
    const { name, services } = read(manifest);
    return [name, ...Object.keys(services)].some((each) => words.includes(each));
  };
  const manifest =
    situation.manifest ??
    printed.manifests.find((each) => readsFile || isAbout(each)) ??
    (stage === "changes" ? smallShop : shop);
  // Docs and the demo assume the project's folder. A hint must work from any folder.
  const isHint = !/\.md$|^scripts\/demo/.test(printed.file) && !readsFile;
  const folder = isHint && stage !== "nodes" && stage !== "quorum" ? "elsewhere" : "shop";
  return { line, stage, situation: index, manifest, folder, places: [] };
}
