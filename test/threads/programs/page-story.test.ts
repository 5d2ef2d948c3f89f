/** Tests the simulator's web UI in a real browser: a static export, and a port that is in use. */
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { page } from '../../../lib/cli/page.ts';
import { staticFiles } from '../../../lib/local-cluster/web-ui/files.ts';
import { LocalHttpServer } from '../../../lib/local-cluster/web-ui/local-http-server.ts';
import { ExitStatus, InputError } from '../../../lib/terminal/exit.ts';
import type { Terminal } from '../../../lib/terminal/with-cluster.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';
import { quickFolder } from '../../helpers/store/quick-folder.ts';

const terminal: Terminal = {
  output: { isJson: false, say: () => {}, remark: () => {}, result: () => {} },
  signal: new AbortController().signal,
};

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);
const browser = command === null ? null : await TestBrowser.open(command);
test.after.always(() => browser?.close());

const textOf = (selector: string) => `document.querySelector('${selector}').textContent`;

testWithBrowser(
  '`ringlet page --out` writes static pages that work without a server',
  async (t) => {
    const folder = path.join(quickFolder(t), 'pages');
    const write = () => page({ port: 0, out: folder }, terminal);
    t.is(await write(), ExitStatus.Ok);
    const urlOf = (name: string) => pathToFileURL(path.join(folder, name)).href;
    await browser!.goTo(urlOf('story.html'));
    await browser!.until(`${textOf('#summary')}.includes('Open the link')`);

    const count = (selector: string) => `document.querySelectorAll('${selector}').length`;
    const click = (selector: string) =>
      browser!.evaluate(`document.querySelector('${selector}').click()`);
    await browser!.goTo(urlOf('index.html'));
    await browser!.until(`${count('.tile.running')} === 5`);
    t.is(await browser!.evaluate(count('[data-action=join]')), 0);
    t.is(await browser!.evaluate(count('[href="#jobs"]:not([hidden])')), 0, 'queues need Node.js');
    await click('[data-node=b]');
    await click('[data-action=kill]');
    // The other nodes store hints for the killed node.
    await browser!.until(`${count('.tile.down')} === 1 && ${count('.owed')} > 0`);
    await click('[data-node=c]');
    await click('[data-action=isolate]');
    await browser!.until(`${textOf('#summary')}.includes('isolated: c')`);
    await click('[data-action=heal]');
    await browser!.evaluate(`location.hash = 'keys'`);
    await browser!.until(`${textOf('#panel-keys')}.includes('cart:')`);

    // The export may overwrite an earlier export, but no other files.
    t.is(await write(), ExitStatus.Ok);
    fs.writeFileSync(path.join(folder, 'index.html'), 'mine');
    await t.throwsAsync(write, {
      instanceOf: InputError,
      message: /index\.html.* was not written by Ringlet/,
    });
  },
);

test('`ringlet page` suggests --port if its port is in use', async (t) => {
  await using pages = await LocalHttpServer.open({ port: 0, files: staticFiles });
  const port = Number(new URL(pages.url).port);
  const message = `Port ${port} is in use. If \`ringlet page\` is already running there, use that server. Otherwise, choose another port with --port.`;
  await t.throwsAsync(page({ port }, terminal), { instanceOf: InputError, message });
});
