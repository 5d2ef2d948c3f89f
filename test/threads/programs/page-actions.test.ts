/** In a real browser, the buttons of the web UI inject the faults of the REPL, and the page reports their true effects. */
import test from 'ava';
import { replTargetOf } from '../../../lib/local-cluster/repl/cluster-target.ts';
import { createRepl } from '../../../lib/local-cluster/repl/repl.ts';
import { findBrowser } from '../../helpers/browser/browser.ts';
import { PageUser, shown } from '../../helpers/browser/page-user.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const testWithBrowser = needing('chromium', findBrowser() !== null, test.serial);

testWithBrowser(
  'web UI: isolating a second node keeps the first one isolated, as in the REPL',
  async (t) => {
    const user = await PageUser.open(t, { nodes: 5 });
    const { cluster } = user;
    const repl = createRepl(replTargetOf(cluster, { kind: 'map', name: 'entries' }));
    for (const [id, isolated] of [
      ['a', /isolated: a\)/],
      ['b', /isolated: a, b\)/],
    ] as const) {
      await user.click(`.tile[data-node=${id}]`);
      t.is(await user.text('#code'), '', 'the code of the previous node is gone');
      await user.click('[data-action=isolate]');
      await user.sees('#summary', isolated);
    }
    await user.sees('#journal code', /^await cluster.network.partition\(\[\['b'\], \['a'\]\]\);/);
    const clicked = await cluster.network.faults();
    for (const line of ['heal', 'isolate a', 'isolate b']) await repl.execute(line);
    t.deepEqual(clicked, await cluster.network.faults());
  },
);

testWithBrowser(
  'web UI: an isolated zone leaves a quorum, and Unblock does not claim to reconnect it',
  async (t) => {
    const user = await PageUser.open(t, { nodes: 6, zones: 3 }, (cluster) =>
      cluster.map('m').set('k', 1),
    );
    await user.click('.zone-button[data-zone=zone-1]');
    await user.click('[data-action=isolate]');
    await user.sees('#summary', /isolated: zone-1/);
    await user.click('[data-action=unblock]');
    await user.sees('#actions [role=alert]', /No link between these nodes is blocked.*Heal all/);
    await user.sees('#journal .failed', /No link/);
    t.notRegex(await user.text('#journal p'), /unblocked/);
    await user.click('.zone-button[data-zone=zone-2]');
    t.is(await user.text('#actions [role=alert]'), '', 'the error of the previous zone is gone');

    await user.click('[href="#keys"]');
    await user.click('.item');
    await user.type('textarea', '2');
    t.is(await user.text('#one-copy'), '');
    await user.click('.editor button', 'Save');
    await user.sees('.item-value', /^2$/);
  },
);

testWithBrowser(
  'web UI: an action runs once for a double click, and not at all for an invalid number',
  async (t) => {
    const user = await PageUser.open(t, { nodes: 3 });
    await user.click('.tile[data-node=a]');
    const release = await user.delay('act', () => user.click('[data-action=restart]'));
    await user.click('[data-action=restart]');
    await release();
    await user.click('[data-action=restart]', '', 2);
    await user.type('[aria-label=Disk] input', '1e');
    await user.click('[data-action=slowDisk]');
    t.regex(await user.text('#actions [role=alert]'), /must be a number from 0 to/);
    t.is(await user.countCalls('act'), 1);
  },
);

testWithBrowser('web UI: the filter of a number is labeled as an exact match', async (t) => {
  const user = await PageUser.open(t, { nodes: 1 }, async (cluster) => {
    await cluster.map('numbers', { keyType: 'number' }).setMany([
      [1, 0],
      [10, 0],
    ]);
    await cluster.map('pairs', { keyType: ['string', 'number'] }).set(['ann', 1], 0);
  });
  await user.click('[href="#keys"]');
  await user.sees('.item-key', /^1\|10$/);
  t.deepEqual(await user.read('.filters input', 'placeholder'), ['Key equals']);
  await user.type('.filters input', '1');
  await user.sees('.item-key', /^1$/);
  await user.type('.filters input', '2');
  await user.sees('.store-view [role=status]', /^No keys have this number/);
  await user.choose('#store', 'map pairs');
  await user.browser.until(`${shown('.item')}.length === 1`);
  t.deepEqual(await user.read('.filters input', 'placeholder'), [
    'Key or group starts with',
    'Key in group equals',
  ]);
});
