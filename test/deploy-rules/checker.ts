// Takes the steps of a sequence, and checks after each that the three rules of a deploy hold.

import { changesMajorVersion, mayDoHarm, type Past } from "./harms.ts";
import { findRefusal, observeNewCluster, observeVersion } from "./new-cluster.ts";
import { listDifferences, type Observation, observe, withoutRecords } from "./observe.ts";
import type { Site, User } from "./site.ts";
import type { Step } from "./steps.ts";
import { isMistake, listAbsentServices, type Version, withFault } from "./versions.ts";
import type { Deployer, DeployOptions, Way } from "./ways.ts";

/** The project before a step, and after it has settled. */
type Change = { readonly before: Observation; readonly after: Observation };

/** A version that has worked, and its release while the cluster knows that. */
type Success = { readonly version: Version; readonly release?: number | undefined };

export class Checker {
  readonly #site: Site;
  readonly #way: Way;
  readonly #deployer: Deployer;
  /** What the project was after the last step. */
  #before: Observation = new Map();
  /** The versions that are in effect. Only Kubernetes may leave parts of several, or a broken one. */
  #live: readonly Version[] = [];
  /** Every version of which the cluster has accepted something. */
  readonly #accepted: Version[] = [];
  #successes: readonly Success[] = [];
  #hasDrift = false;

  constructor(site: Site, way: Way) {
    this.#site = site;
    this.#way = way;
    this.#deployer = way.connect(site);
  }

  /** @throws if a rule is broken */
  async take(step: Step): Promise<void> {
    if (step.kind === "deploy") await this.#deploy(step.version, { user: step.user });
    else if (step.kind === "rollback") await this.#rollBack(step.user, step.distance);
    else if (step.kind === "down") await this.#down();
    else await this.#restore();
  }

  async #deploy(input: Version, options: DeployOptions): Promise<void> {
    // The node finds this out from the files, so the deploy may be accepted, and then fail.
    const cannotStart = input.fault === undefined && changesMajorVersion(this.#past, input);
    const version = cannotStart ? withFault(input, "database cannot start") : input;
    const mayConfirm = !options.isConfirmed && this.#mayBeStale(version, options.user);
    const request = this.#deployer.deploy(version, { ...options, hasDrift: this.#hasDrift });
    const refusal = await findRefusal(request);
    const change = await this.#observe();
    if (refusal === undefined) return await this.#checkAccepted(version, change);

    const isJustified = isMistake(version) || mayDoHarm(this.#past, version);
    if (this.#deployer.replay && !isMistake(version))
      await this.#checkPartialApply(version, change);
    else expectSame(`A refusal has changed the project (${refusal})`, change.after, change.before);
    if (mayConfirm && !isMistake(version))
      return await this.#deploy(input, { ...options, isConfirmed: true });
    if (isJustified) return;
    const { fault: _fault, ...working } = version;
    if ((await observeVersion(this.#way, working)) !== undefined)
      throw new Error(`A harmless deploy was refused: ${refusal}`);
  }

  async #checkAccepted(version: Version, { before, after }: Change): Promise<void> {
    if (isMistake(version)) throw new Error("A mistake was accepted.");
    this.#accepted.push(version);
    if (version.fault === undefined) {
      expectSame("A deploy differs from a new cluster", after, await this.#observeNew(version));
      this.#hasDrift = false;
      this.#recordSuccess(version);
      return;
    }
    const working = this.#live.find(({ fault }) => fault === undefined);
    if (working === undefined || !this.#way.hasReleases) {
      // A first release cannot go back, and Kubernetes never does. The next deploy must repair it.
      this.#live = [...this.#live, version];
      return;
    }
    const kept = this.#keepDatabase(working, version);
    const expected = kept === working ? before : await this.#observeNew(kept);
    expectReturn("A failed release has changed the project", after, expected, kept);
    this.#live = [kept];
  }

  /** Each object is a request of its own, so the input is the objects that were accepted. */
  async #checkPartialApply(version: Version, { after }: Change): Promise<void> {
    this.#accepted.push(version);
    this.#live = [...this.#live, version];
    if (this.#live.some(({ fault }) => fault)) return;
    const expected = await observeNewCluster(async (site) => await this.#deployer.replay?.(site));
    expectSame("The accepted objects differ from a new cluster", after, expected);
  }

  async #rollBack(user: User, distance: number): Promise<void> {
    const earlier = this.#successes.at(-1 - Math.max(1, distance));
    if (!this.#way.hasReleases) {
      // As `helm rollback` does.
      if (earlier !== undefined) await this.#deploy(earlier.version, { user });
      return;
    }
    const { client, signal } = await this.#site.openSession(user);
    const to = distance === 0 ? undefined : earlier?.release;
    const body = { to, dryRun: false, isConfirmed: true } as const;
    const request = client.call("rollBackProject", { params: { namespace: "shop" }, body, signal });
    const refusal = await findRefusal(request);
    const { before, after } = await this.#observe();
    if (refusal !== undefined && to !== undefined)
      throw new Error(`A rollback to release ${to} was refused: ${refusal}`);
    const number = refusal === undefined ? (to ?? (await request).target) : undefined;
    if (number === undefined)
      return expectSame("A rollback without a target has changed the project", after, before);
    const { version } = this.#successes.find(({ release }) => release === number) ?? {};
    if (version === undefined)
      throw new Error(`A rollback chose release ${number}, which never worked.`);
    const kept = this.#keepDatabase(version, this.#live.at(-1));
    expectReturn(
      "A rollback differs from a new cluster",
      after,
      await this.#observeNew(kept),
      kept,
    );
    this.#hasDrift = true;
    this.#recordSuccess(kept);
  }

  async #down(): Promise<void> {
    if (this.#deployer.down === undefined) return;
    await this.#deployer.down();
    const { after } = await this.#observe();
    expectSame("A project remains after its removal", after, new Map());
    this.#live = [];
    this.#hasDrift = true;
    this.#forgetReleases();
  }

  async #restore(): Promise<void> {
    // A backup has no earlier pods, which keep serving beside a broken version.
    if (this.#live.some(({ fault }) => fault)) return;
    const { migrationImage } = this.#site.host;
    await this.#site.restore();
    const { before, after } = await this.#observe();
    const violation = "A restore differs from its backup";
    const [version] = this.#live;
    this.#forgetReleases();
    if (version === undefined || !this.#way.hasReleases)
      return expectSame(violation, after, before);
    // A backup has the migration that last succeeded, even if its release went back.
    const image = "spec shop/migrate .template.image";
    const isOther = version.hasMigration && after.get(image) !== before.get(image);
    const saved = isOther ? { ...version, migrationImage } : version;
    expectReturn(violation, after, isOther ? await this.#observeNew(saved) : before, saved);
    this.#recordSuccess(saved);
  }

  async #observe(): Promise<Change> {
    await this.#site.settle();
    const before = this.#before;
    this.#before = await observe(this.#site.cluster);
    return { before, after: this.#before };
  }

  async #observeNew(version: Version): Promise<Observation> {
    const observation = await observeVersion(this.#way, version);
    if (observation === undefined) throw new Error("A new cluster refuses what was accepted.");
    return observation;
  }

  /** A database that has run another image does not go back. Its port does. */
  #keepDatabase(version: Version, newer: Version | undefined): Version {
    const { databaseTag } = this.#site.host;
    const hasRunNewer = newer?.database !== undefined && newer.database === databaseTag;
    if (!hasRunNewer || version.database === undefined || version.database === databaseTag)
      return version;
    return { ...version, database: newer.database };
  }

  #recordSuccess(version: Version): void {
    const release = this.#site.releases.findLast(({ outcome }) => outcome === "succeeded")?.number;
    this.#live = [version];
    this.#successes = [...this.#successes, { version, release }];
  }

  #forgetReleases(): void {
    this.#successes = this.#successes.map(({ version }) => ({ version }));
  }

  /** Whether it has a secret or image that was deployed before, and may have been replaced since. */
  #mayBeStale(version: Version, user: User): boolean {
    if (!this.#way.checksAge) return false;
    const isOld = (name: "secret" | "certificate") => {
      const values = new Set(this.#accepted.flatMap((each) => each[name] ?? []));
      const isInUse = this.#live.every((each) => each[name] === version[name] && each.path);
      return values.size > 1 && values.has(version[name] as never) && !isInUse;
    };
    const isOldSecret = isOld("secret") || isOld("certificate");
    return isOldSecret || (this.#deployer.reusesImage?.(version, user) ?? false);
  }

  get #past(): Past {
    const { hasReleases } = this.#way;
    return { live: this.#live, databaseTag: this.#site.host.databaseTag, hasReleases };
  }
}

function expectSame(violation: string, actual: Observation, expected: Observation | undefined) {
  if (expected === undefined) throw new Error("A new cluster refuses what was accepted.");
  const differences = listDifferences(actual, expected);
  if (differences.length > 0) throw new Error([`${violation}:`, ...differences].join("\n  "));
}

/** A service that the version lacks may keep its spec and name, but no container, route or port. */
function expectReturn(
  violation: string,
  actual: Observation,
  expected: Observation,
  version: Version,
) {
  const others = listAbsentServices(version).map((name) => `shop/${name}`);
  expectSame(violation, withoutRecords(actual, others), withoutRecords(expected, others));
}
