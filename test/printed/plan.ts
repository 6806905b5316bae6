import { messageOf } from "../../src/lib/index.ts";
import { type Exception, exceptions } from "./exceptions.ts";
import { fill } from "./fill.ts";
import type { PrintedCommand } from "./find.ts";
import { read, shop, smallShop } from "./project.ts";
import { type Situation, situations } from "./situations.ts";

/** A line to run, shared by all locations that print it in the same situation. */
export type CommandCase = {
  readonly line: string;
  readonly testbed: NonNullable<Situation["testbed"]>;
  /** An index into `situations`. */
  readonly situation: number;
  readonly manifest: string;
  readonly folder: "shop" | "elsewhere";
  readonly locations: string[];
};

export function plan(all: readonly PrintedCommand[]) {
  const cases = new Map<string, CommandCase>();
  const excepted = new Map<Exception, PrintedCommand[]>();
  const problems: string[] = [];
  for (const printed of all) {
    const { text, file } = printed;
    const location = `${file}:${printed.line}`;
    const exception = exceptions.find((each) => applies(each, text, file));
    if (exception !== undefined) {
      excepted.getOrInsert(exception, []).push(printed);
      continue;
    }
    try {
      for (const testCase of fill(printed).map((line) => toCase(line, printed))) {
        cases.getOrInsert(JSON.stringify(testCase), testCase).locations.push(location);
      }
    } catch (error) {
      problems.push(`${location}: no test runs \`${text}\`: ${messageOf(error)}`);
    }
  }
  // Sort by manifest to minimize deployments.
  const order = (a: CommandCase, b: CommandCase) =>
    a.manifest.localeCompare(b.manifest) || a.situation - b.situation;
  return { cases: [...cases.values()].sort(order), excepted, problems };
}

/** Keeps each line once per situation and folder, with its smallest manifest. */
export function oncePerLine(cases: readonly CommandCase[]): readonly CommandCase[] {
  const size = ({ manifest }: CommandCase) =>
    [shop, smallShop].includes(manifest) ? 0 : countTasks(manifest);
  const groups = Map.groupBy(
    cases,
    ({ line, situation, folder }) => `${situation} ${folder} ${line}`,
  );
  const chosen = new Set(
    groups.values().map((some) => some.toSorted((a, b) => size(a) - size(b))[0]),
  );
  return cases.filter((testCase) => chosen.has(testCase));
}

function countTasks(manifest: string): number {
  return Object.values(read(manifest).services).reduce(
    (sum, { deploy }) => sum + (deploy?.replicas ?? 1),
    0,
  );
}

function applies(
  { pattern, printedIn }: Pick<Situation, "pattern" | "printedIn">,
  line: string,
  file: string,
): boolean {
  return (
    pattern.test(line.replace(/^(?:sudo |[A-Z_]+=\S+ |bin\/)+/, "")) &&
    (printedIn?.test(file) ?? true)
  );
}

function toCase(line: string, printed: PrintedCommand): CommandCase {
  const index = situations.findIndex((each) => applies(each, line, printed.file));
  const situation = situations[index];
  if (situation === undefined) {
    throw new Error(
      "add the state in which it applies to test/printed/situations.ts, or the test that runs it to exceptions.ts",
    );
  }
  const { testbed = "services", readsFile } = situation;
  const words = printed.text.split(/\W+|_/);
  const isAbout = (manifest: string) => {
    const { name, services } = read(manifest);
    return [name, ...Object.keys(services)].some((each) => words.includes(each));
  };
  // Only the testbed with real engines can build an image.
  const isDeployable = (manifest: string) =>
    testbed === "engines" ||
    !Object.values(read(manifest).services).some((each) => "build" in each);
  const manifest =
    situation.manifest ??
    printed.manifests.find((each) => readsFile || (isAbout(each) && isDeployable(each))) ??
    (testbed === "changes" ? smallShop : shop);
  // Docs and the demo assume the project's folder. A hint must work from any folder.
  const isHint = !/\.md$|^scripts\/demo/.test(printed.file) && !readsFile;
  const folder = isHint && testbed !== "nodes" && testbed !== "quorum" ? "elsewhere" : "shop";
  return { line, testbed, situation: index, manifest, folder, locations: [] };
}
