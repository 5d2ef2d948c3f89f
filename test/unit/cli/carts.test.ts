/** Shopping carts, and the replay of invoices as carts. */
import { fc, testProp } from '@fast-check/ava';
import test from 'ava';
import {
  type Cart,
  type CartLine,
  cartCodec,
  cartOf,
  idOf,
  linesOf,
  mergeCarts,
} from '../../../lib/cli/demo/carts/cart.ts';
import { CartReplay } from '../../../lib/cli/demo/carts/cart-replay.ts';
import { RingletError } from '../../../lib/core/errors.ts';
import { SiblingStore } from '../../helpers/cluster/sibling-store.ts';
import '../../helpers/runner/same-cases.ts';

const never = new AbortController().signal;

function line(id: number, stockCode = `s${id}`, quantity = id): CartLine {
  return { id, stockCode, quantity, priceThousandths: -id };
}

function cartWith(lines: readonly CartLine[]): Cart {
  return lines.map(cartOf).join('');
}

function linesIn(cart: Cart): CartLine[] {
  const lines = [...linesOf(cart)].map((text): CartLine => {
    const [, stockCode, quantity, priceThousandths] = JSON.parse(text);
    return { id: idOf(text), stockCode, quantity, priceThousandths };
  });
  return lines.sort((a, b) => a.id - b.id);
}

const unusual = [
  line(91, 'é☃'),
  line(400_000, ''),
  line(400_001, 'x\n"\u2028', -80_995),
  line(2 ** 40),
];

test('shopping carts round-trip through their codec', (t) => {
  for (const lines of [[], [line(1)], unusual, [line(2 ** 52)]]) {
    t.deepEqual(linesIn(cartCodec.decode(cartCodec.encode(cartWith(lines)))), lines);
  }
});

test('carts in the binary format of earlier releases are still decoded', (t) => {
  // Its first byte is the same as that of a cart in the text format.
  const bytes = Buffer.from(
    '5b05c3a9e29883b601b501a5b4180080ea30ffe9300106780a22e280a8c5f10981ea30ffcae7ffff1f0e7331303939353131363237373736808080808040ffffffffff3f',
    'hex',
  );
  t.is(cartCodec.decode(bytes), cartWith(unusual));
  t.throws(() => cartCodec.decode(bytes.subarray(0, -1)));
});

/** A simple reference implementation of {@link mergeCarts}. */
function unionOf(carts: readonly (readonly CartLine[])[]): CartLine[] {
  const byId = new Map(carts.flat().map((one) => [one.id, one]));
  return [...byId.values()].sort((a, b) => a.id - b.id);
}

const someIds = fc.array(fc.integer({ min: 1, max: 300 }), { maxLength: 12 });

testProp(
  'merging carts gives the union of their lines, regardless of insertion order',
  [someIds, fc.array(someIds, { minLength: 1 })],
  (t, common, lists) => {
    const carts = lists.map((ids) => [...new Set([...common, ...ids])].map((id) => line(id)));
    const merged = mergeCarts(carts.map(cartWith));
    t.deepEqual(linesIn(merged), unionOf(carts));
    t.is(merged.length, cartWith(unionOf(carts)).length, 'the merged cart has no duplicate lines');
  },
);

function invoiceLines(cartCount: number, linesPerCart: number) {
  return Array.from({ length: cartCount * linesPerCart }, (_, index) => ({
    invoice: `i${Math.floor(index / linesPerCart)}`,
    cartLine: line(index + 2),
  }));
}

test('cart replay: stale contexts create siblings, and no invoice line is lost', async (t) => {
  const store = new SiblingStore<Cart>({ resolve: mergeCarts });
  const replay = new CartReplay(store, 8, never);
  for (const item of invoiceLines(20, 30)) await replay.add(item);
  await replay.drain();
  let checkedCount = 0;
  const check = await replay.check(() => {
    checkedCount += 1;
  });
  t.like(check, { missing: 0, invented: 0 });
  t.is(checkedCount, 20);
  t.is(replay.doneCount, 600);
  t.true(replay.store.counts.siblingsResolved > 100, `${replay.store.counts.siblingsResolved}`);
  t.true(store.siblingCountMax <= 3, 'one stale write per client of a cart');
});

test('cart replay: failed requests are retried without losing or inventing lines', async (t) => {
  const store = new SiblingStore<Cart>({
    resolve: mergeCarts,
    fail: (request) => {
      if (request % 3 !== 0) return null;
      const isApplied = request % 2 === 0;
      return { error: new RingletError('RINGLET_TIMEOUT', 'late', { definite: false }), isApplied };
    },
  });
  const replay = new CartReplay(store, 4, never);
  for (const item of invoiceLines(5, 8)) await replay.add(item);
  await replay.drain();
  t.like(await replay.check(() => {}), { missing: 0, invented: 0 });
  t.true(replay.retryCount > 10 && replay.store.counts.indefinite > 5);
  t.deepEqual(replay.failures, []);
});

test('cart replay is idempotent: a second run adds no duplicate lines', async (t) => {
  const store = new SiblingStore<Cart>({ resolve: mergeCarts });
  for (const replay of [new CartReplay(store, 1, never), new CartReplay(store, 1, never)]) {
    for (const item of invoiceLines(1, 2)) await replay.add(item);
    await replay.drain();
  }
  t.is((await store.get('cart:i0')).value, cartWith([line(2), line(3)]));
});

test('cart replay: verification reports missing, unexpected and altered lines', async (t) => {
  const store = new SiblingStore<Cart>({ resolve: mergeCarts });
  const replay = new CartReplay(store, 1, never);
  for (const item of invoiceLines(1, 4)) await replay.add(item);
  await replay.drain();
  store.versions.set('cart:i0', [
    { dot: 99, value: cartWith([line(2), line(3), line(4, 'other'), line(77)]) },
  ]);
  const check = await replay.check(() => {});
  t.is(check.missing, 2);
  t.is(check.invented, 2);
  t.deepEqual(check.differences.toSorted(), [
    'Cart i0 contains an altered version of line 4.',
    'Cart i0 contains line 77, which does not belong to it.',
    'Line 5 is missing from cart i0.',
    'The original content of line 4 is missing from cart i0.',
  ]);
});

test('cart replay: an invoice line that cannot be written is reported', async (t) => {
  const store = new SiblingStore<Cart>({
    resolve: mergeCarts,
    fail: () => ({ error: new RingletError('RINGLET_CLOSED', 'closed'), isApplied: false }),
  });
  const replay = new CartReplay(store, 2, never);
  for (const item of invoiceLines(1, 2)) await replay.add(item);
  await replay.drain();
  t.is(replay.failures.length, 2);
  t.regex(replay.failures[0]!, /^Could not write line 2: closed/);
});
