import { type Check, m1, m2, m3 } from "./stack.ts";

export const blog: Check = async (t, stack) => {
  const browser = (node: string) => `curl -b jar -c jar --connect-to ::${node}:`;
  const site = "http://blog.test";
  const mediaPage = `${browser(m3)} ${site}/wp-admin/media-new.php`;
  await stack.up();

  await stack.expectOutput(
    `${browser(m1)} '${site}/wp-admin/install.php?step=2' -d weblog_title=Yarns -d user_name=ada \
      -d admin_password=example -d admin_password2=example -d admin_email=ada@blog.test`,
    "Success!",
  );
  await stack.runClient(`${browser(m2)} ${site}/wp-login.php -d log=ada -d pwd=example`);
  const nonce = await stack.runClient(
    `${browser(m2)} '${site}/wp-admin/admin-ajax.php?action=rest-nonce'`,
  );
  const post = `${browser(m2)} -H 'X-WP-Nonce: ${nonce}' ${site}/?rest_route=/wp/v2`;
  await stack.runClient(`${post}/posts -d status=publish -d title=Merino`);
  const upload = await stack.runClient(
    `echo knit two > pattern.txt; ${post}/media -F file=@pattern.txt`,
  );
  t.match(await stack.runClient(mediaPage), "file size: 7 MB", "PHP has read uploads.ini");

  stack.edit("uploads.ini", "7M", "9M");
  await stack.up();
  await stack.expectOutput(mediaPage, "file size: 9 MB");

  await stack.powerCycle();
  await stack.expectOutput(mediaPage, "file size: 9 MB");
  for (const node of [m1, m2, m3]) await stack.expectOutput(`${browser(node)} ${site}`, "Merino");
  t.equal(await stack.runClient(`${browser(m1)} ${JSON.parse(upload).source_url}`), "knit two");
};
