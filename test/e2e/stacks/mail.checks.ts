import { type Check, m1, m2, m3 } from "./stack.ts";

export const mail: Check = async (t, stack) => {
  const certificate = await stack.makeCertificate("ssl", "mx.mail.test");
  const client = (machine: string) =>
    `curl --ssl-reqd --cacert ${certificate} --connect-to ::${machine}: -u ada@mail.test:example`;
  await stack.up();

  for (const machine of [m1, m2, m3]) {
    await stack.says(`dig @${machine} mail.test mx`, "10 mx.mail.test.");
    await stack.says(`dig @${machine} mail.test mx +tcp`, "10 mx.mail.test.");
  }
  await stack.says(`${client(m1)} smtp://mx.mail.test -X NOOP`, "250");
  const ways = [
    [m1, "smtp://mx.mail.test:25"],
    [m2, "smtps://mx.mail.test:465"],
    [m3, "smtp://mx.mail.test:587"],
  ] as const;
  for (const [index, [machine, url]] of ways.entries()) {
    await stack.outside(`printf 'Subject: by ${url}\\r\\n\\r\\nHello\\r\\n' > letter
      ${client(machine)} ${url} --mail-from bob@mail.test --mail-rcpt ada@mail.test -T letter`);
    await stack.says(`${client(machine)} 'imaps://mx.mail.test/INBOX;UID=${index + 1}'`, url);
  }
  for (const url of [
    "imap://mx.mail.test/INBOX;UID=1",
    "pop3://mx.mail.test/1",
    "pop3s://mx.mail.test/1",
  ]) {
    t.match(await stack.outside(`${client(m2)} '${url}'`), "Subject: by smtp:", url);
  }
};
