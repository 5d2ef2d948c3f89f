/**
 * Tests for the bookshop in `shop.ts`. They pass normally and fail when faults are injected.
 *
 * Run them with `npx ringlet try -- node --test shop/shop.test.ts` (see `docs/testing.md`). Set
 * `SHOP=./fixed.ts` to test the fixed version.
 */
import assert from 'node:assert/strict';
import test, { after, before } from 'node:test';
import { GetCommand, ScanCommand } from '@aws-sdk/lib-dynamodb';

const shop: typeof import('./shop.ts') = await import(process.env.SHOP ?? './shop.ts');
const { db } = shop;

before(() => shop.createTables());
after(() => db.destroy());

test('the cart contains the book that was added', async () => {
  assert.deepEqual(await shop.addToCart('ann', 'Emma'), ['Emma']);
});

test('each visit counts once', async () => {
  for (let visit = 0; visit < 3; visit++) await shop.countVisit('home');
  const Key = { id: 'home' };
  const { Item: page } = await db.send(
    new GetCommand({ TableName: 'pages', Key, ConsistentRead: true }),
  );
  assert.equal(page?.visits, 3);
});

test('all added books are stored', async () => {
  await shop.addBooks(['Emma', 'Middlemarch', 'Ulysses']);
  const { Count } = await db.send(new ScanCommand({ TableName: 'books', ConsistentRead: true }));
  assert.equal(Count, 3);
});

test('a book can be ordered', async () => {
  await shop.addBooks(['Persuasion']);
  await shop.order('bob', 'Persuasion');
});

test('a new order appears in the open orders', async () => {
  await shop.addBooks(['Walden']);
  assert.deepEqual(await shop.checkOut('eve', 'Walden'), ['Walden']);
});
