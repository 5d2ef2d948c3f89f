/** The Jobs panel of the web UI in a real browser: inspecting a queue and changing its jobs. */
import test from 'ava';
import { Cluster } from '../../../lib/index.ts';
import { PageServer } from '../../../lib/local-cluster/web-ui/server.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { openAllStates, PROBLEM } from '../../helpers/jobs/all-states.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

testWithBrowser('web UI: a user can inspect, retry, cancel and remove jobs', async (t) => {
  await using cluster = await Cluster.open({ nodes: 1, threads: 1, durability: 'memory' });
  await using page = await PageServer.open(cluster);
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  const find = (selector: string) => `document.querySelector(${JSON.stringify(selector)})`;
  const textOf = (selector: string) => `${find(selector)}?.textContent`;
  const sees = (selector: string, text: string) =>
    browser.until(`${textOf(selector)}?.includes(${JSON.stringify(text)})`);
  const click = async (selector: string, label = '') => {
    const all = `[...document.querySelectorAll(${JSON.stringify(selector)})]`;
    const button = `${all}.find((one) => one.checkVisibility() && one.textContent.includes('${label}'))`;
    await browser.until(button);
    await browser.evaluate(`${button}.click()`);
  };
  const choose = (state: string) => click('#job-states button', state);
  /** The counts from waiting to done, a digit each. */
  const counts = (digits: string) =>
    browser.until(`${textOf('#job-states')}.replace(/\\D/g, '') === '${digits}'`);

  await browser.goTo(`${page.url}#jobs`);
  await sees('#jobs-status', 'No queue');
  const queue = await openAllStates(cluster);
  await counts('111111');
  await sees('#queue-facts', '1 worker');
  await choose('running');
  await sees('.jobs .progress', '{"percent":40}');
  await choose('done');
  await sees('.jobs .result', '7');
  await choose('delayed');
  await sees('.job-notes', 'due in 3 h · priority 5 · key ann');

  await choose('failed');
  await sees('.jobs .problem', '…');
  await click('.job-id');
  await sees('.jobs .problem', PROBLEM);
  t.is(await browser.evaluate(find('img')), null);
  await click('.jobs button', 'Retry');
  await sees(
    '#job-outcome',
    `1 job scheduled to run now.await new JobQueue(cluster, 'mails').retry('failed');`,
  );
  t.true((await queue.get('failed'))!.dueMs <= Date.now());
  await click('.jobs button', 'Cancel');
  await counts('111021');

  // Removing a dead job does not affect a new job with the same ID.
  await queue.add('again', { id: 'dead' });
  await choose('dead');
  await click('[aria-label="Remove: dead"]');
  await counts('211011');
  await click('#all-jobs button', 'Remove all');
  await sees('.question', 'Permanently remove all dead jobs in “mails”');
  // "No" has the focus.
  await browser.press('Enter');
  await click('#all-jobs button', 'Retry all');
  await click('.question button', 'Yes');
  await counts('311001');

  await choose('waiting');
  await browser.evaluate(`{
    const field = ${find('#panel-jobs input')};
    field.value = 'w';
    field.dispatchEvent(new Event('input'));
  }`);
  await counts('100000');
  t.true(
    await browser.evaluate(`${find('#all-jobs')}.hidden`),
    'bulk actions are hidden while a filter is active',
  );

  // The panel refreshes whenever the URL changes, unless it is hidden.
  const asked = await browser.evaluate(`new Promise((resolve) => {
    const calls = [];
    const { fetch } = window;
    window.fetch = (url, options) => (calls.push(url), fetch(url, options));
    addEventListener('hashchange', () => resolve(calls));
    location.hash = '#nodes';
  })`);
  t.deepEqual(asked, []);
});
