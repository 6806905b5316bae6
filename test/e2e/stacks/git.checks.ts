import { type Check, m1, m2, m3 } from "./stack.ts";

export const git: Check = async (t, stack) => {
  const ssh = "ssh -F none -o BatchMode=yes -o HostKeyAlias=git -o UserKnownHostsFile=$HOME/known";
  const gitOf = (user: string) =>
    `git -c user.name=${user} -c user.email=${user}@git.test -c core.sshCommand="${ssh} -i $HOME/${user}"`;
  const notesAt = (node: string) => `ssh://git@${node}:2222/srv/git/notes.git`;
  await stack.runClient(`
    for key in ada bob host_key; do ssh-keygen -q -t ed25519 -N '' -f $key; done
    echo "git $(cat host_key.pub)" > known
    cp host_key ${stack.path("host_key")}
    cp ada.pub ${stack.path("authorized_keys")}`);
  await stack.up();

  await stack.expectOutput(`${gitOf("ada")} clone ${notesAt(m1)} 2>&1`, "empty repository");
  await stack.runClient(`cd notes; echo purl one > README; git add README
    ${gitOf("ada")} commit -m 'Cast on'
    ${gitOf("ada")} push ${notesAt(m2)} HEAD:main`);
  await stack.expectOutput(`curl ${m3}:3000/cgi-bin/cgit`, "Our repositories");
  t.match(await stack.runClient(`curl ${m3}:3000/cgi-bin/cgit/notes.git/log`), "Cast on");

  const clone = `${gitOf("bob")} clone ${notesAt(m3)} copy; cat copy/README`;
  await t.rejects(stack.runClient(clone), /Permission denied/);
  await stack.runClient(`cat bob.pub >> ${stack.path("authorized_keys")}`);
  await stack.up();
  await stack.expectOutput(clone, "purl one");

  // The host key was in memory only.
  await stack.powerCycle();
  await stack.expectOutput(`rm -rf copy; ${clone}`, "purl one");
  await stack.expectOutput(`curl ${m1}:3000/cgi-bin/cgit`, "Our repositories");
};
