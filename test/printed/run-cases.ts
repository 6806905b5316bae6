import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ServiceView } from "../../src/api/contract/index.ts";
import type { CommandCase } from "./plan.ts";
import { read, shop, speedUp, writeFixtures } from "./project.ts";
import { type Situation, situations } from "./situations.ts";
import { settle } from "./steps.ts";
import { Operator, type Testbed } from "./testbed.ts";
import { describeError } from "./transcripts/run.ts";

export type Result = {
  readonly testCase: CommandCase;
  readonly problem?: string;
  readonly tookMs: number;
};

/**
 * Runs each case while its Compose file is deployed, next to a namespace `staging` with the same
 * service names. The folder `shop` has the file; `elsewhere` has none.
 */
export async function* runCases(
  testbed: Testbed,
  cases: readonly CommandCase[],
): AsyncGenerator<Result> {
  for (const folder of ["shop", "elsewhere"]) writeFixtures(join(testbed.directory, folder));
  const operator = new Operator(testbed, join(testbed.directory, "shop"));
  for (const name of ["tls", "api-key"]) await operator.must(`skein secret set ${name} key.pem`);
  await deployDuplicates(operator, cases);
  let running: string | undefined;
  for (const testCase of cases) {
    const situation = situations[testCase.situation];
    if (situation === undefined) throw new Error(`no situation for ${testCase.line}`);
    const from = performance.now();
    try {
      if (running !== testCase.manifest || situation.isFirst) {
        running = undefined;
        await deploy(operator, testCase, situation);
      }
      running = situation.disturbs || situation.isFirst ? undefined : testCase.manifest;
      await runCase(operator, testCase, situation);
      yield { testCase, tookMs: performance.now() - from };
    } catch (error) {
      yield { testCase, problem: describeError(error), tookMs: performance.now() - from };
    }
  }
}

async function deployDuplicates(operator: Operator, cases: readonly CommandCase[]): Promise<void> {
  const manifests = new Set([shop, ...cases.map(({ manifest }) => manifest)]);
  const duplicates = [...manifests]
    .flatMap((manifest) => Object.keys(read(manifest).services))
    .map((name) => [
      name,
      { image: "example/web:1", deploy: { replicas: name === "web" ? 1 : 0 } },
    ]);
  const file = join(operator.testbed.directory, "staging.yaml");
  writeFileSync(
    file,
    speedUp(JSON.stringify({ name: "staging", services: Object.fromEntries(duplicates) })),
  );
  await operator.must(`skein up --no-wait -f ${file}`);
}

async function deploy(
  operator: Operator,
  { manifest, testbed }: CommandCase,
  { isFirst }: Situation,
) {
  const services = await new Operator(operator.testbed, "/").json<readonly ServiceView[]>(
    "skein ls",
  );
  for (const namespace of new Set(services.map((service) => service.namespace))) {
    if (namespace !== "staging") await operator.must(`skein ns rm ${namespace}`);
  }
  const isOnlyRead = isFirst && testbed === "services";
  writeFileSync(
    join(operator.testbed.directory, "shop/compose.yaml"),
    isOnlyRead ? manifest : speedUp(manifest),
  );
  if (isFirst) return;
  await operator.must("skein up --no-wait");
  await settle(operator);
}

async function runCase(
  operator: Operator,
  testCase: CommandCase,
  situation: Situation,
): Promise<void> {
  const {
    before = [],
    after = [],
    on = "n1",
    reply = "y",
    isEndless,
    status = 0,
    shows,
  } = situation;
  let { line } = testCase;
  for (const step of before) {
    if (typeof step === "string") await operator.must(step);
    else line = (await step(operator, line)) ?? line;
  }
  const folder = join(operator.testbed.directory, testCase.folder);
  const outcome = await operator.testbed.type(line, { folder, on, reply, isEndless });
  const isGood = outcome.status === status && (shows?.test(outcome.output) ?? true);
  const failure = new Error(`\`${line}\` exits with ${outcome.status}:\n${outcome.output}`);
  for (const step of after) {
    await (typeof step === "string" ? operator.must(step) : step(operator, line)).catch((error) => {
      throw isGood ? error : failure;
    });
  }
  if (!isGood) throw failure;
}
