/** Tests the Keys panel of the web UI in a real browser. */
import test from 'ava';
import { DynamoService } from '../../../lib/emulators/dynamo/service.ts';
import { noFaults } from '../../../lib/emulators/faults.ts';
import { Cluster, json } from '../../../lib/index.ts';
import { PageServer } from '../../../lib/local-cluster/web-ui/server.ts';
import { findBrowser, TestBrowser } from '../../helpers/browser/browser.ts';
import { listOf } from '../../helpers/runner/list-of.ts';
import { needing } from '../../helpers/runner/prerequisites.ts';

const command = findBrowser();
const testWithBrowser = needing('chromium', command !== null, test.serial);

testWithBrowser('web UI: a user edits and deletes items of a bucket and of a table', async (t) => {
  await using cluster = await Cluster.open({ nodes: 3, threads: 1, durability: 'memory' });
  const tables = new DynamoService(cluster, noFaults);
  t.teardown(() => tables.close());
  const carts = cluster.bucket('carts', { codec: json() });
  const names = Array.from({ length: 70 }, (_, index) => `cart:${index + 100}`);
  await Promise.all(names.map((name) => carts.set(name, { count: 1 })));
  await carts.set('<img src=x>', '<img src=x>');
  await tables.request('CreateTable', {
    TableName: 'users',
    BillingMode: 'PAY_PER_REQUEST',
    AttributeDefinitions: [{ AttributeName: 'id', AttributeType: 'S' }],
    KeySchema: [{ AttributeName: 'id', KeyType: 'HASH' }],
  });
  for (const id of ['ann', 'bob']) {
    const Item = { id: { S: id }, age: { N: '30' } };
    await tables.request('PutItem', { TableName: 'users', Item });
  }
  const ageOfBob = async () => {
    const request = { TableName: 'users', Key: { id: { S: 'bob' } }, ConsistentRead: true };
    return Object(await tables.request('GetItem', request)).Item?.age;
  };

  await using page = await PageServer.open(cluster);
  const browser = await TestBrowser.open(command!);
  t.teardown(() => browser.close());
  const find = (selector: string) => `document.querySelector(${JSON.stringify(selector)})`;
  const rowCount = `document.querySelectorAll('.item').length`;
  const focus = (selector: string) => browser.evaluate(`${find(selector)}.focus()`);
  /** Replaces the content of a field, as a user would. */
  const fill = (selector: string, text: string, event = 'input') =>
    browser.evaluate(`{
      const field = ${find(selector)};
      field.value = ${JSON.stringify(text)};
      field.dispatchEvent(new Event('${event}', { bubbles: true }));
    }`);
  /** Opens the first item by keyboard. */
  const openFirst = async (label: string) => {
    await browser.until(`${find('.item b')}?.textContent === '${label}'`);
    await focus('.item');
    await browser.press('Enter');
    await browser.until(find('.editor'));
  };
  const clickButton = (label: string) =>
    browser.evaluate(
      `[...document.querySelectorAll('.editor button')].find((b) => b.textContent === '${label}').click()`,
    );

  await browser.goTo(`${page.url}#keys`);
  await browser.until(`${rowCount} === 2`);
  await fill('.filters input', 'b');
  await browser.until(`${rowCount} === 1`);
  await openFirst('bob');
  await fill('textarea', '{"id":"bob","age":31}');
  const code = await browser.evaluate(`${find('.editor code')}.textContent`);
  t.is(
    code,
    `await client.send(new PutCommand({ TableName: 'users', Item: {"id":"bob","age":31} }));`,
  );
  await clickButton('Save');
  await browser.until(`${find('.item-value')}.textContent === '{"age":31}'`);
  t.deepEqual(await ageOfBob(), { N: '31' });
  await openFirst('bob');
  await clickButton('Delete');
  await browser.until(find('.undo'));
  t.is(await ageOfBob(), undefined);
  // The button has the focus.
  await browser.press('Enter');
  await browser.until(`${rowCount} === 1`);
  t.deepEqual(await ageOfBob(), { N: '31' });

  await fill('#store', 'bucket carts', 'change');
  await browser.until(`${rowCount} === 50`);
  t.is(await browser.evaluate(find('img')), null);
  await browser.evaluate(`${find('#more-items')}.click()`);
  await browser.until(`${rowCount} === 71`);
  await fill('.filters input', 'cart:12');
  await browser.until(`${rowCount} === 10`);
  await openFirst('cart:120');
  await carts.set('cart:120', { count: 2 });
  await fill('textarea', '{"count":3}');
  await clickButton('Save');
  await browser.until(`${find('.editor [role=alert]')}.textContent !== ''`);
  t.deepEqual((await carts.get('cart:120')).value, { count: 2 });
  await clickButton('Reload');
  await browser.until(`${find('textarea')}.value.includes('2')`);
  await fill('textarea', '{"count":3}');
  await clickButton('Save');
  await browser.until(`${find('.editor')} === null`);
  t.deepEqual((await carts.get('cart:120')).value, { count: 3 });
  await openFirst('cart:120');
  await clickButton('Delete');
  await browser.until(find('.undo'));
  t.false(await carts.has('cart:120'));

  await browser.evaluate(`${find('#add-item')}.click()`);
  await browser.until(find('.new .editor'));
  await clickButton('Save');
  await browser.until(`${find('.new [role=alert]')}.textContent === 'Enter a key.'`);

  const jobs = cluster.map<{ state: string }>('jobs', { indexes: { state: 'state' } });
  await jobs.setMany([
    ['a', { state: 'open' }],
    ['b', { state: 'done' }],
  ]);
  await browser.evaluate(`${find('[title="Reload"]')}.click()`);
  await browser.until(find('[value="map jobs"]'));
  await fill('#store', 'map jobs', 'change');
  await browser.until(`${rowCount} === 2`);
  await fill('[placeholder="state equals"]', 'done');
  await browser.until(`${rowCount} === 1 && ${find('.item b')}.textContent === 'b'`);
  t.true(await browser.evaluate(`${find('.filters input')}.disabled`));
});

testWithBrowser(
  'web UI: a new item gets the key type of its map after a search without hits',
  async (t) => {
    await using cluster = await Cluster.open({ nodes: 1, threads: 1, durability: 'memory' });
    const stock = cluster.map<number>('stock', { keyType: 'number' });
    const parts = cluster.map<number>('the parts', { keyType: ['string', 'number', 'bytes'] });
    const tea = new TextEncoder().encode('té');
    await Promise.all([stock.set(1, 10), parts.set(['ann', 1, tea], 10)]);
    await using page = await PageServer.open(cluster);
    const browser = await TestBrowser.open(command!);
    t.teardown(() => browser.close());
    const find = (selector: string) => `document.querySelector(${JSON.stringify(selector)})`;
    const rowCount = `document.querySelectorAll('.item').length`;
    const type = async (selector: string, text: string) => {
      await browser.evaluate(`${find(selector)}.focus()`);
      await browser.type(text);
    };
    const add = async (fields: Record<string, string>) => {
      await browser.evaluate(`${find('#add-item')}.click()`);
      await browser.until(find('.new .editor'));
      for (const [label, text] of Object.entries({ ...fields, Value: '20' }))
        await type(`.new [aria-label="${label}"]`, text);
      await browser.evaluate(`${find('.new .buttons button')}.click()`);
      await browser.until(`${find('.new .editor')} === null`);
    };

    await browser.goTo(`${page.url}#keys`);
    await browser.until(`${rowCount} === 1`);
    await type('.filters input', '3');
    await browser.until(`${rowCount} === 0`);
    await add({ Key: '3' });
    t.deepEqual(await listOf(stock.entries()), [
      [1, 10],
      [3, 20],
    ]);

    await browser.evaluate(`${find('#store')}.value = 'map the parts'`);
    await browser.evaluate(
      `${find('#store')}.dispatchEvent(new Event('change', { bubbles: true }))`,
    );
    await add({ Group: 'bob', 'Part 2': '7', 'Part 3': 'té' });
    t.is(await parts.get(['bob', 7, tea]), 20);
  },
);
