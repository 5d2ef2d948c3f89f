/** In a real browser, each panel shows its current selection, keeps unsaved work, and can always add an item. */
import test from 'ava';
import { JobQueue } from '../../../lib/adapters/jobs.ts';
import { type Cluster, string } from '../../../lib/index.ts';
import { findBrowser } from '../../helpers/browser/browser.ts';
import { PageUser, shown } from '../../helpers/browser/page-user.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const testWithBrowser = needing('chromium', findBrowser() !== null, test.serial);

async function openKeys(...given: Parameters<typeof PageUser.open>): Promise<PageUser> {
  const user = await PageUser.open(...given);
  await user.click('[href="#keys"]');
  return user;
}

async function addItem(user: PageUser, key: string, value: string): Promise<void> {
  await user.type('.new [aria-label=Key]', key);
  await user.type('.new textarea', value);
  await user.click('.new button', 'Save');
  await user.sees('.item-key', new RegExp(`^${key}$`));
}

async function fillMaps(cluster: Cluster): Promise<void> {
  for (const name of ['first', 'second']) {
    const map = cluster.map<{ state: string }>(name, { indexes: { state: 'state' } });
    for (const key of ['ann', 'bob']) await map.set(`${key} ${name}`, { state: key });
  }
}

testWithBrowser(
  'web UI: a user adds items to an empty cluster under load, and names a map and a bucket',
  async (t) => {
    const user = await PageUser.open(t, { nodes: 1 });
    const { cluster } = user;
    await user.click('#load');
    await user.sees('figure b', /^[1-9]/);
    await user.click('#load', 'Stop');
    await user.click('[href="#keys"]');
    await user.sees('#store', /^ringlet-loadentries$/);
    await user.choose('#store', 'map entries');
    await user.click('#add-item');
    await addItem(user, 'tea', '1');
    t.is(await cluster.map('entries').get('tea'), 1);

    await user.click('#new-store');
    for (const [name, problem] of [
      ['dynamodb tables', /is reserved/],
      ['x'.repeat(5000), /name/],
    ] as const) {
      await user.type('[aria-label=Name]', name);
      await user.click('#store-form button');
      await user.sees('#store-form [role=alert]', problem);
    }
    for (const kind of ['map', 'bucket']) {
      await user.click('#new-store');
      await user.choose('[aria-label=Kind]', kind);
      await user.type('[aria-label=Name]', '<img src=x>');
      await user.click('#store-form button');
      await addItem(user, kind, '2');
    }
    t.is(await cluster.map('<img src=x>').get('map'), 2);
    t.is((await cluster.bucket('<img src=x>', { codec: string }).get('bucket')).value, '2');
    t.deepEqual(await user.read('img', 'src'), []);
  },
);

testWithBrowser('web UI: a map stays in the menu once it has received an item', async (t) => {
  const user = await openKeys(t, { nodes: 1 }, (cluster) => cluster.map('first').set('k', 1));
  const leave = async (): Promise<void> => {
    await user.choose('#store', 'map first');
    await user.sees('#store', /^firstsecond$/);
    await user.choose('#store', 'map second');
    await user.sees('.item-key', /^tea$/);
  };
  await user.sees('.item-key', /^k$/);
  await user.click('#new-store');
  await user.type('[aria-label=Name]', 'second');
  await user.click('#store-form button');
  await addItem(user, 'tea', '1');
  await leave();

  // The cluster does not list the map between the deletion and the undo.
  await user.click('.item');
  await user.click('.editor button', 'Delete');
  await user.sees('.removed', /was deleted/);
  const release = await user.delay('listStores', () => user.click('[title=Reload]'));
  await release();
  await user.click('.undo');
  await user.sees('.item-key', /^tea$/);
  await leave();
  t.is(await user.text('#store'), 'firstsecond');
});

testWithBrowser(
  'web UI: a map stays selected without its last item, and Undo runs once',
  async (t) => {
    const user = await openKeys(t, { nodes: 1 }, async (cluster) => {
      for (const name of ['first', 'second']) await cluster.map(name).set(name, 1);
    });
    const deleteItem = async (): Promise<void> => {
      await user.click('.item');
      await user.click('.editor button', 'Delete');
      await user.sees('.removed', /was deleted/);
      await user.cluster.map(`other ${await user.countCalls('removeItem')}`).set('k', 1);
      await user.click('[title=Reload]');
      await user.sees('#store', new RegExp(`other ${await user.countCalls('removeItem')}`));
      await user.sees('.store-view > [role=status]', /^Nothing is stored/);
    };
    await deleteItem();
    const release = await user.delay('restoreItem', () => user.click('.undo'));
    await user.click('.undo');
    await release();
    await user.click('.item', '', 2);
    await user.sees('.store-view [role=status]', /^$/);
    t.deepEqual([await user.countCalls('restoreItem'), await user.text('.item-key')], [1, 'first']);

    await deleteItem();
    t.deepEqual(await user.read('#store', 'value'), ['map first']);
    await user.click('#add-item');
    await addItem(user, 'next', '2');
    t.is(await user.cluster.map('first').get('next'), 2);
  },
);

testWithBrowser(
  'web UI: unsaved edits survive a filter, a reload and another store, until they are discarded',
  async (t) => {
    const user = await openKeys(t, { nodes: 1 }, fillMaps);
    const drafts = () => user.read('textarea', 'value');
    await user.click('.item', 'ann');
    await user.type('.items textarea', '{"state":"edited"}');
    await user.click('#add-item');
    await user.type('.new textarea', 'new');
    await user.browser.press('Escape');
    await user.click('#add-item');
    await user.click('.item', 'ann');
    await user.sees('.items [role=alert]', /unsaved changes/);
    await user.type('.filters input', 'x');
    await user.sees('.store-view > [role=status]', /^No keys start/);
    await user.click('[title=Reload]');
    await user.choose('#store', 'map second');
    await user.sees('.item-key', /^ann second\|bob second$/);
    t.deepEqual(await drafts(), []);
    t.regex(await user.text('#store'), /first \(unsaved changes\)/);
    await user.choose('#store', 'map first');
    t.deepEqual(await drafts(), ['new', '{"state":"edited"}']);

    await user.click('.new button', 'Discard');
    const release = await user.delay('saveItem', () => user.click('.items button', 'Save'));
    t.deepEqual(await user.read('textarea', 'readOnly'), [true]);
    await release();
    await user.browser.until(`${shown('.editor, .item')}.length === 0`);
    t.deepEqual(await user.cluster.map('first').get('ann first'), { state: 'edited' });
  },
);

testWithBrowser(
  'web UI: filters and late responses stay with their own map and filter',
  async (t) => {
    const user = await openKeys(t, { nodes: 1 }, fillMaps);
    await user.type('[placeholder="state equals"]', 'bob');
    await user.sees('.item-key', /^bob first$/);
    const ofFirst = await user.delay('listItems', () => user.click('[title=Reload]'));
    await user.choose('#store', 'map second');
    await user.sees('.item-key', /^ann second\|bob second$/);
    await ofFirst();
    t.is(await user.text('.item-key'), 'ann second|bob second');
    t.deepEqual(await user.read('.filters input', 'disabled'), [false, true, false]);

    const ofAnn = await user.delay('listItems', () => user.type('.filters input', 'ann'));
    await user.type('.filters input', 'bob');
    await user.sees('.item-key', /^bob second$/);
    await ofAnn();
    t.is(await user.text('.item-key'), 'bob second');

    // The response to a first click must not replace the editor that a second click has opened.
    const ofClick = await user.delay('readItem', () => user.click('.item'));
    await user.click('.item');
    await user.type('textarea', 'typed');
    await ofClick();
    t.deepEqual(await user.read('textarea', 'value'), ['typed']);

    await user.click('.editor button', 'Discard');
    await user.click('.item');
    await user.sees('.editor button', /Close/);
    await user.cluster.map('second').set('bob second', { state: 'changed' });
    await user.click('[title=Reload]');
    await user.browser.until(`${shown('textarea')}[0]?.value.includes('changed')`);
  },
);

testWithBrowser('web UI: the Requests panel shows nothing of the previous key', async (t) => {
  const user = await PageUser.open(t, { nodes: 3 });
  const parts =
    '.explanation, .known li, .sequence, .copies .text, #panel-requests > code:not(:empty)';
  await user.click('[href="#requests"]');
  await user.click('.client button', 'Write');
  await user.sees('.copies .text', /tea/);
  await user.sees('.sequence', /Client 1/);
  await user.click('.key button', 'Explain');
  await user.sees('.explanation th', /^write 1$/);
  await user.click('.client button', 'Read');
  await user.sees('.explanation th', /^write 1\|read 2$/);
  const late = [
    await user.delay('explain', () => user.click('.key button', 'Explain')),
    await user.delay('copies', async () => {}),
    await user.delay('request', () => user.click('.client button', 'Read')),
  ];
  await user.type('#request-key', 'other');
  t.is(await user.text(parts), '');
  for (const release of late) await release();
  t.is(await user.text(parts), '');
  t.is(await user.text('.history [aria-pressed=true]'), '');
});

testWithBrowser(
  'web UI: the Jobs panel ignores a late response for the previous queue',
  async (t) => {
    const user = await PageUser.open(t, { nodes: 1 }, async (cluster) => {
      for (const name of ['first', 'second'])
        await new JobQueue(cluster, name).add('task', { id: name });
    });
    await user.click('[href="#jobs"]');
    await user.sees('.job-id', /^first$/);
    const ofFirst = await user.delay('readQueue', async () => {});
    await user.choose('#queue', 'second');
    const ofSecond = await user.delay('readQueue', ofFirst);
    t.is(await user.text('.job-id'), '');
    await ofSecond();
    await user.sees('.job-id', /^second$/);
  },
);
