import type { Simulation } from "../memory-engine.ts";
import type { Operator } from "../testbed.ts";
import type { HiddenStep, Rule } from "./run.ts";

/** What a page's transcript needs. A page without a setup gets a new in-memory cluster. */
export type PageSetup = {
  /** The path from the repository's root. */
  readonly page: string;
  /** Limits the setup to these `##` headings, which then are a transcript of their own. */
  readonly sections?: readonly string[];
  /** The `sh` blocks run too, in their place among the `console` blocks. */
  readonly runsShBlocks?: true;
  /** The test that runs the transcript on hosts of its own. The fields below then do not apply. */
  readonly runBy?: string;

  /** Each node is a test host with a real Docker engine. */
  readonly engines?: true;
  /** Such as `512M`: each real engine gets a disk of its own, which a step may fill. */
  readonly engineDiskSize?: string;
  /** How the containers of the in-memory engines behave. */
  readonly simulate?: Simulation;
  /** The size of the cluster, if not 3. */
  readonly nodes?: 1 | 2;
  /** Puts kubectl and Helm on the `PATH`, with an admin's kubeconfig. */
  readonly kubectl?: true;
  /**
   * The page can use the default cluster after other such pages. It must change nothing outside
   * its namespaces, have no volumes, and show nothing of the cluster's past.
   */
  readonly sharesCluster?: true;

  /** Files that the page assumes but does not show. `examples/` is always there. */
  readonly files?: Readonly<Record<string, string>>;
  /** Runs before the first block, in the page's folder. */
  readonly before?: readonly HiddenStep<Operator>[];
  readonly rules?: readonly Rule<Operator>[];
  /** Real values for the page's examples, in its files, commands and output. */
  readonly replace?: Readonly<Record<string, string>>;
};
