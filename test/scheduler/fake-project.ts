// A Compose project on the fake cluster. A job completes, and an image with the tag `bad` fails.

import { assert } from "../../src/lib/index.ts";
import { planRollback } from "../../src/model/state/releases/plan-rollback.ts";
import { parseValid } from "../compose/parse.ts";
import { FakeCluster, type FakeClusterOptions } from "./fake-cluster.ts";

export const awaits = (job: string) =>
  `depends_on: {${job}: {condition: service_completed_successfully}}`;

export class FakeProject extends FakeCluster {
  constructor(options: FakeClusterOptions = {}) {
    super(["n1", "n2"], {
      ...options,
      behaviourOf: (image, task) => {
        if (task.run === undefined) return image.endsWith(":bad") ? "crashes" : "serves";
        return image.endsWith(":bad") ? "fails" : "completes";
      },
      dataRefusalOf: (image) => (image.endsWith(":unfit") ? "The files are older" : undefined),
    });
  }

  /** The images of the services that serve, in order. */
  get servingImages(): readonly string[] {
    const serving = [...this.state.services].filter(([key]) => this.serving(key).length > 0);
    return serving.map(([, { spec }]) => spec.template.image).sort();
  }

  deploy(services: Parameters<typeof compileProject>[0], ms = 90_000): void {
    this.submit({ kind: "put_services", specs: compileProject(services), nowMs: this.now });
    this.run(ms);
  }

  rollBack(): void {
    const plan = planRollback(this.state, { namespace: "shop", nowMs: this.now });
    assert(plan.kind === "ready" && plan.command !== undefined, "the project can go back");
    this.submit(plan.command);
    this.run(60_000);
  }
}

/** Each service is its image, and may have more keys after a space. */
export function compileProject(services: Readonly<Record<string, string>>) {
  const lines = Object.entries(services).map(([name, text]) => {
    const [image, ...keys] = text.split(" ");
    return `  ${name}: {image: "${image}", ${keys.join(" ")}}`;
  });
  return parseValid(`name: shop\nservices:\n${lines.join("\n")}\nvolumes: {data: {}, files: {}}`)
    .services;
}
