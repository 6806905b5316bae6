import { nodeId } from "../../../src/lib/index.ts";
import type { FrontendRecord } from "../../../src/model/state/frontends/frontend-record.ts";
import { putFrontend } from "../../model/state/objects/frontend-builders.ts";
import { DiscoveryFixture } from "./discovery-fixture.ts";

/** A cluster that can have pods and frontends. The address of the frontend `web` is named `svc:web`. */
export class PodFixture extends DiscoveryFixture {
  expose(path: string, more: Partial<FrontendRecord> = {}): this {
    return this.apply(putFrontend(this.state, path, more));
  }

  inputs(self = "n1") {
    return { state: this.state, observations: this.observations, self: nodeId(self) };
  }
}
