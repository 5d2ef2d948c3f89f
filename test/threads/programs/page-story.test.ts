/** Tests the simulator's web UI in a real browser: a link to a seed, a failing seed, and a static export. */
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { page } from '../../../lib/cli/page.ts';
import { recordSeed } from '../../../lib/local-cluster/web-ui/browser/story/recording.ts';
import { RecordingCursor } from '../../../lib/local-cluster/web-ui/browser/story/recording-cursor.ts';
import { staticFiles } from '../../../lib/local-cluster/web-ui/files.ts';
import { LocalHttpServer } from '../../../lib/local-cluster/web-ui/local-http-server.ts';
import { drawPlan } from '../../../lib/sim/plan/draw-plan.ts';
import { storyAddress } from '../../../lib/sim/plan/plan-changes.ts';
import { ExitStatus, InputError } from '../../../lib/terminal/exit.ts';
import type { Terminal } from '../../../lib/terminal/with-cluster.ts';
import { brokenStoryFiles, failingFields } from '../../helpers/browser/broken-story.ts';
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
const hasRun = `document.querySelector('#moment') && !document.querySelector('.busy')`;

/** Finds a moment at which replicas differ during several faults. Its seed depends on the protocol. */
function findDivergence() {
  for (let seed = 22; seed < 100; seed++) {
    const plan = drawPlan(seed, { durationMs: 2000 });
    const recording = recordSeed(plan);
    const reader = new RecordingCursor(recording);
    const index = recording.moments.findIndex((_, at) => {
      reader.goTo(at);
      return reader.differingKeys.length > 0 && reader.faults.length > 1;
    });
    if (index > 0) return { plan, recording, reader, index };
  }
  throw new Error('no seed has replicas that differ during several faults');
}

testWithBrowser(
  'simulator UI: a link replays a seed, and the slider steps through its timeline',
  async (t) => {
    await using pages = await LocalHttpServer.open({ port: 0, files: staticFiles });
    const { plan, recording, reader, index } = findDivergence();
    t.log(`seed ${plan.seed}`);

    await browser!.goTo(`${pages.url}${storyAddress(plan, '0.0.0')}`);
    await browser!.until(hasRun);
    const { fingerprint } = recording.report;
    t.true((await browser!.evaluate<string>(textOf('#fingerprint'))).includes(fingerprint));
    t.regex(
      await browser!.evaluate(textOf('#version')),
      /by Ringlet 0\.0\.0, but this page is version/,
    );

    // The last step is taken by keyboard.
    await browser!.evaluate(`{
    const slider = document.querySelector('#moment');
    slider.value = ${index - 1};
    slider.dispatchEvent(new Event('input'));
    slider.focus();
  }`);
    await browser!.press('ArrowRight');
    const [{ key, replicas: copies }] = reader.differingKeys as [(typeof reader.differingKeys)[0]];
    await browser!.until(`${textOf('#keys')}.startsWith('${key}')`);
    const shown = await browser!.evaluate<string>(textOf('#keys li'));
    t.is(shown, key + copies.map(({ node, text }) => node + text).join(''));
    t.true((await browser!.evaluate<string>(textOf('#faults'))).includes(reader.faults[0]!.text));
    await browser!.until(`/&at=[1-9]/.test(location.hash)`);

    // Disabling a fault produces a different run.
    const [kind] = plan.faults;
    await browser!.evaluate(`document.querySelector('#kinds button').click()`);
    await browser!.until(`${hasRun} && !${textOf('#fingerprint')}.includes('${fingerprint}')`);
    t.regex(await browser!.evaluate(textOf('#command')), new RegExp(`--off ${kind}$`));
  },
);

testWithBrowser('simulator UI: a failing seed opens at the violated invariant', async (t) => {
  await using pages = await LocalHttpServer.open({ port: 0, files: await brokenStoryFiles() });
  await browser!.goTo(`${pages.url}${storyAddress(drawPlan(54, failingFields), 'broken')}`);
  await browser!.until(hasRun);
  t.regex(await browser!.evaluate(textOf('#violation-title')), /^I\d+ /);
  t.regex(await browser!.evaluate(textOf('#violation-story')), /is acknowledged/);
  t.true(await browser!.evaluate(`+document.querySelector('#moment').value > 0`));
  t.is(await browser!.evaluate(textOf('#version')), '');
});

testWithBrowser(
  '`ringlet page --out` writes static pages that work without a server',
  async (t) => {
    const folder = path.join(quickFolder(t), 'pages');
    const write = () => page({ port: 0, out: folder }, terminal);
    t.is(await write(), ExitStatus.Ok);
    const urlOf = (name: string) => pathToFileURL(path.join(folder, name)).href;
    await browser!.goTo(urlOf('story.html'));
    await browser!.until(hasRun);
    t.regex(await browser!.evaluate(textOf('#summary')), /^Seed 578: /);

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
