// The ways to deploy the project.

import { toComposeFile, toVariables } from "./compose-file.ts";
import { Kubectl } from "./kubectl.ts";
import { toObjects } from "./manifests.ts";
import { Repository } from "./repository.ts";
import type { Site, User } from "./site.ts";
import type { Version } from "./versions.ts";
import { Workstation } from "./workstation.ts";

export type DeployOptions = {
  readonly user: User;
  /** Adds the flags that confirm an older build or secret. */
  readonly isConfirmed?: boolean;
  /** Someone has changed the project outside Git, which only `skein source sync` undoes. */
  readonly hasDrift?: boolean;
};

export type Deployer = {
  /** Rejects if the deploy is refused. */
  deploy(version: Version, options: DeployOptions): Promise<void>;
  /** Whether the deploy would use an image that was built earlier. */
  reusesImage?(version: Version, user: User): boolean;
  down?(): Promise<void>;
  /** Gives another cluster what this one has accepted, if a refusal concerns only one object. */
  replay?(other: Site): Promise<void>;
};

export type Way = {
  readonly name: string;
  /** Only Compose projects have releases, which go back when they fail. */
  readonly hasReleases: boolean;
  /** Only `skein up` asks before it deploys an older secret or build. */
  readonly checksAge: boolean;
  readonly connect: (site: Site) => Deployer;
};

export const ways: readonly Way[] = [
  { name: "Compose", hasReleases: true, checksAge: true, connect: connectWorkstations },
  { name: "kubectl", hasReleases: false, checksAge: false, connect: connectKubectl },
  {
    ...{ name: "Git with Compose", hasReleases: true, checksAge: false },
    connect(site) {
      const repository = new Repository(site);
      const down = () => repository.suspendIfRefused().then(() => removeServices(site));
      return { ...connectGit(repository, toComposeFiles), down };
    },
  },
  {
    ...{ name: "Git with manifests", hasReleases: false, checksAge: false },
    connect: (site) => connectGit(new Repository(site), toManifestFiles),
  },
];

function connectWorkstations(site: Site): Deployer {
  const workstations = { ann: new Workstation(site, "ann"), bob: new Workstation(site, "bob") };
  return {
    deploy: (version, options) => workstations[options.user].up(version, options),
    reusesImage: (version, user) => workstations[user].reusesImage(version),
    down: () => removeServices(site),
  };
}

function connectKubectl(site: Site): Deployer {
  const kubectl = new Kubectl(site);
  return {
    deploy: (version, { user }) => kubectl.apply(toObjects(version), user),
    down: () => kubectl.apply([], "ann"),
    replay: (other) => new Kubectl(other).apply(kubectl.objects, "ann"),
  };
}

function connectGit(
  repository: Repository,
  toFiles: (version: Version) => Record<string, string>,
): Deployer {
  return {
    deploy: (version, { hasDrift = false }) =>
      repository.push(toFiles(version), { corrects: hasDrift }),
  };
}

function toComposeFiles(version: Version) {
  const variables = Object.entries(toVariables(version)).map((entry) => entry.join("="));
  const text = toComposeFile({ ...version, isBuilt: false });
  return { "compose.yaml": text, ".env": variables.join("\n") };
}

function toManifestFiles(version: Version) {
  const documents = toObjects(version).map((object) => JSON.stringify(object));
  return { "shop.yaml": documents.join("\n---\n") };
}

/** As `skein down -n shop` does. */
async function removeServices(site: Site): Promise<void> {
  const { client, signal } = await site.openSession("ann");
  const deployed = await client.call("listServices", { query: { namespace: "shop" }, signal });
  const services = deployed.map(({ namespace, name }) => ({ namespace, name }));
  if (services.length > 0) await client.call("removeServices", { body: { services }, signal });
}
