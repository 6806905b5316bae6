import { startGitServer } from "../../automation/gitops/git-server.ts";
import type { Operator } from "../testbed.ts";
import type { PageSetup } from "../transcripts/setup.ts";

/** An address of the testbed that no node uses. */
const gitHost = "10.0.0.9";

/** Makes the page's folder a clone of an empty repository. The server ends with the testbed. */
async function cloneRepository(operator: Operator): Promise<void> {
  const server = await startGitServer(gitHost, gitHost, 443);
  const repository = await server.createRepository("shop");
  await repository.git("config", "receive.denyCurrentBranch", "ignore");
  await operator.must(`git init --initial-branch=main
    git config user.name Ann
    git config user.email ann@example.com
    git config push.default current
    git remote add origin ${repository.directory}
    cp ${server.root}/password token.txt
    cp ${server.root}/ca.pem ca.pem`);
}

export const pages: readonly PageSetup[] = [
  {
    page: "docs/how-to/deploy-from-git.md",
    sections: ["Follow a repository", "Deploy a change", "See what is deployed", "Correct drift"],
    nodes: 1,
    runsShBlocks: true,
    before: [cloneRepository],
    replace: { "git.example.com/acme": gitHost },
    rules: [
      // The test server's certificate is from no public authority.
      { command: /^skein source add /, rewrite: (_, line) => `${line} --ca-file ca.pem` },
      {
        prose: /Change `replicas` to 3/,
        before: ["sed -i 's/replicas: 2/replicas: 3/' deploy/compose.yaml"],
      },
    ],
  },
];
