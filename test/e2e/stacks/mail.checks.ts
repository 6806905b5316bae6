import { type Check, m1, m2, m3 } from "./stack.ts";

export const mail: Check = async (t, stack) => {
  const certificate = await stack.makeCertificate("ssl", "mx.mail.test");
  const client = (node: string) =>
    `curl --ssl-reqd --cacert ${certificate} --connect-to ::${node}: -u ada@mail.test:example`;
  await stack.up();

  for (const node of [m1, m2, m3]) {
    await stack.expectOutput(`dig @${node} mail.test mx`, "10 mx.mail.test.");
    await stack.expectOutput(`dig @${node} mail.test mx +tcp`, "10 mx.mail.test.");
  }
  await stack.expectOutput(`${client(m1)} smtp://mx.mail.test -X NOOP`, "250");
  const endpoints = [
    [m1, "smtp://mx.mail.test:25"],
    [m2, "smtps://mx.mail.test:465"],
    [m3, "smtp://mx.mail.test:587"],
  ] as const;
  for (const [index, [node, url]] of endpoints.entries()) {
    await stack.runClient(`printf 'Subject: by ${url}\\r\\n\\r\\nHello\\r\\n' > letter
      ${client(node)} ${url} --mail-from bob@mail.test --mail-rcpt ada@mail.test -T letter`);
    await stack.expectOutput(`${client(node)} 'imaps://mx.mail.test/INBOX;UID=${index + 1}'`, url);
  }
  for (const url of [
    "imap://mx.mail.test/INBOX;UID=1",
    "pop3://mx.mail.test/1",
    "pop3s://mx.mail.test/1",
  ]) {
    t.match(await stack.runClient(`${client(m2)} '${url}'`), "Subject: by smtp:", url);
  }
};
