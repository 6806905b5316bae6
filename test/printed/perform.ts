import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { ServiceView } from "../../src/api/contract/index.ts";
import { messageOf } from "../../src/lib/index.ts";
import type { Trial } from "./plan.ts";
import { furnish, hurried, read, shop } from "./project.ts";
import { type Situation, situations } from "./situations.ts";
import { Operator, type Stage } from "./stage.ts";
import { settle } from "./steps.ts";

export type Result = { readonly trial: Trial; readonly problem?: string; readonly tookMs: number };

/**
 * Runs each case while its Compose file is deployed, next to a namespace `staging` with the same
 * service names. The folder `shop` has the file; `elsewhere` has none.
 */
export async function* perform(stage: Stage, trials: readonly Trial[]): AsyncGenerator<Result> {
  for (const folder of ["shop", "elsewhere"]) furnish(join(stage.directory, folder));
  const operator = new Operator(stage, join(stage.directory, "shop"));
  await operator.must("skein secret set tls key.pem");
  await deployTwins(operator, trials);
  let running: string | undefined;
  for (const trial of trials) {
    const situation = situations[trial.situation];
    if (situation === undefined) throw new Error(`no situation for ${trial.line}`);
    const from = performance.now();
    try {
      if (running !== trial.manifest || situation.isFirst) {
        running = undefined;
        await deploy(operator, trial, situation);
      }
      running = situation.disturbs || situation.isFirst ? undefined : trial.manifest;
      await type(operator, trial, situation);
      yield { trial, tookMs: performance.now() - from };
    } catch (error) {
      yield { trial, problem: messageOf(error), tookMs: performance.now() - from };
    }
  }
}

async function deployTwins(operator: Operator, trials: readonly Trial[]): Promise<void> {
  const manifests = new Set([shop, ...trials.map(({ manifest }) => manifest)]);
  const twins = [...manifests]
    .flatMap((manifest) => Object.keys(read(manifest).services))
    .map((name) => [
      name,
      { image: "example/web:1", deploy: { replicas: name === "web" ? 1 : 0 } },
    ]);
  const file = join(operator.stage.directory, "staging.yaml");
  writeFileSync(
    file,
    hurried(JSON.stringify({ name: "staging", services: Object.fromEntries(twins) })),
  );
  await operator.must(`skein up -d -f ${file}`);
}

async function deploy(operator: Operator, { manifest, stage }: Trial, { isFirst }: Situation) {
  const services = await new Operator(operator.stage, "/").json<readonly ServiceView[]>("skein ls");
  for (const namespace of new Set(services.map((service) => service.namespace))) {
    if (namespace !== "staging") await operator.must(`skein ns rm ${namespace}`);
  }
  const isOnlyRead = isFirst && stage === "services";
  writeFileSync(
    join(operator.stage.directory, "shop/compose.yaml"),
    isOnlyRead ? manifest : hurried(manifest),
  );
  if (isFirst) return;
  await operator.must("skein up -d");
  await settle(operator);
}

async function type(operator: Operator, trial: Trial, situation: Situation): Promise<void> {
  const {
    before = [],
    after = [],
    on = "n1",
    answer = "y",
    isEndless,
    status = 0,
    shows,
  } = situation;
  let { line } = trial;
  for (const step of before) {
    if (typeof step === "string") await operator.must(step);
    else line = (await step(operator, line)) ?? line;
  }
  const folder = join(operator.stage.directory, trial.folder);
  const outcome = await operator.stage.type(line, { folder, on, answer, isEndless });
  const isGood = outcome.status === status && (shows?.test(outcome.output) ?? true);
  const failure = new Error(`\`${line}\` exits with ${outcome.status}:\n${outcome.output}`);
  for (const step of after) {
    await (typeof step === "string" ? operator.must(step) : step(operator, line)).catch((error) => {
      throw isGood ? error : failure;
    });
  }
  if (!isGood) throw failure;
}
