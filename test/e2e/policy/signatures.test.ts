import t from "tap";
import { sshdWithoutHome } from "../../../scripts/test-tools.ts";
import { startGitServer } from "../../automation/gitops/git-server.ts";
import { host, password, registry } from "../registry/private-registry.ts";
import { composeFile, startRegistryCluster, whyNoCluster } from "./registry-cluster.ts";

const options = { skip: whyNoCluster("cosign") ?? false, timeout: 900_000 };
const offline = "--yes --use-signing-config=false --tlog-upload=false";
const refused = { status: /[1-9]/, stderr: /refuses .*it has no signature/ };
const accepted = { status: 0 };

t.test(
  "every way in refuses an unsigned image and a tag that moved after signing",
  options,
  async (t) => {
    // The second node is no voter, so it cannot open the registry's credentials.
    const { kube, at, attempt, run, push, up, untilAlert } = await startRegistryCluster(t, 2);
    const sign = (image: string, flags = "--key ours.key") =>
      run(1, `cosign sign ${offline} ${flags} ${image}`);
    await run(
      1,
      "for key in ours spare theirs; do cosign generate-key-pair --output-key-prefix $key; done",
    );
    await run(1, `echo ${password} | skein registry login ${registry} -u ann --password-stdin`);
    const signed = await push("signed");
    await sign(signed);
    await sign(await push("moved"));
    const bad = { unsigned: await push("unsigned"), moved: await push("moved", "replaced") };
    for (const [name, image] of Object.entries(bad))
      t.match(await up(1, name, { image }), accepted);
    await run(1, "skein policy set signed --cosign-key spare.pub --cosign-key ours.pub");
    await untilAlert(2, /unsigned\/web:image_denied/);

    await using git = await startGitServer();
    const repository = await git.createRepository("shop");
    // The test hosts cannot reach this process, so one of them serves the repository.
    const sshd = `mkdir -p /run/sshd; exec /usr/sbin/sshd -De -f /dev/null -h ${git.root}/host_key -o StrictModes=no -o AuthorizedKeysFile=${git.root}/ssh_key.pub -o ${sshdWithoutHome}`;
    kube.hosts.spawn(1, ["sh", "-c", sshd], { logFile: at("sshd.log") });
    await run(1, `until ssh-keyscan ${host} > known_hosts; do sleep 0.1; done`);
    const remote = `ssh://root@${host}${repository.directory} --ssh-key ${git.root}/ssh_key --known-hosts known_hosts`;

    for (const [name, image] of Object.entries(bad)) {
      await t.test(name, async (t) => {
        t.match(await attempt(2, `skein run --rm ${image} echo ran`), refused, "one-off");
        t.match(await up(2, name, { image: signed }), accepted);
        t.match(await attempt(2, `skein rollback ${name}/web`), refused, "rollback");
        t.match(await up(2, name, { image }), refused, "Compose");
        t.match(await attempt(2, "skein once -f stack.yaml web echo ran"), refused, "once");
        for (const verb of [["create", "deployment"], ["run"]])
          t.match(
            await kube.tryKubectl([...verb, name, `--image=${image}`]),
            refused,
            `kubectl ${verb[0]}`,
          );
        await repository.commit({
          [`${name}/compose.yaml`]: composeFile(`git-${name}`, { image }),
        });
        t.match(
          await attempt(2, `skein source add git-${name} ${remote} --path ${name}`),
          refused,
          "Git",
        );
      });
    }
    await untilAlert(2, /image_denied/, false);

    await t.test("a service keeps its signed digest when the tag moves", async (t) => {
      await kube.kubectl(`create deployment web --image=${signed}`);
      await push("signed", "replaced later");
      t.match(await up(2, "moved", { image: signed }, "--pull always"), refused);
      t.equal(
        await run(2, "skein restart moved/web >&2; skein exec moved/web cat /settings.env"),
        "signed",
      );
    });

    await t.test("only a signature by a trusted key counts, and at once", async (t) => {
      const image = bad.unsigned;
      await sign(image, "--key theirs.key");
      await run(1, `echo {} | cosign attest ${offline} --key ours.key --predicate - ${image}`);
      t.match(await up(2, "late", { image }), { stderr: "no signature by a signer that" });
      await sign(image, "--key ours.key --new-bundle-format=false");
      t.match(await up(2, "late", { image }), accepted, "in the format of cosign 2");
    });

    t.match(await up(1, "built", { build: "app" }), { stderr: "does not come from a registry" });
  },
);
