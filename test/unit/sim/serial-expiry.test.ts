/** Tests that the checker for strict serializability treats an expiry as a delete by the first operation that depends on it. */
import test from 'ava';
import { type Operation, SerialHistory } from '../../simulator/checkers/serial-history.ts';
import type { Step } from '../../simulator/checkers/serial-model.ts';

const set = (key: string, id: number, expiresMs = Number.POSITIVE_INFINITY): Step => ({
  kind: 'set',
  key,
  value: { id, expiresMs },
});
const count = (key: string, result: number): Step => ({
  kind: 'read',
  description: key,
  keys: [key],
  limit: 1,
  selects: () => true,
  result,
});

function operation(began: number, ended: number, ...steps: Step[]): Operation {
  const effect = steps.every(({ kind }) => kind === 'read') ? 'read' : 'committed';
  return {
    name: effect,
    effect,
    steps,
    began,
    ended,
    fromMs: began,
    untilMs: ended,
    collectedMs: 0,
  };
}

/** Checks some reads that overlap a slow bid, which has seen an auction before its expiry at 100 ms. */
function isValid(...reads: Operation[]): boolean {
  const history = new SerialHistory();
  history.operations.push(
    operation(1, 2, set('auction', 1, 100)),
    ...reads,
    operation(50, 200, count('auction', 1), set('bid', 2)),
  );
  return history.check() === null;
}

test('a read that sees an expiry must see the writes that have seen the item', (t) => {
  t.true(isValid(operation(110, 120, count('auction', 0), count('bid', 1))));
  t.false(isValid(operation(110, 120, count('auction', 0), count('bid', 0))));
});

test('an expiry that one read has seen precedes all later reads', (t) => {
  const expired = operation(110, 120, count('auction', 0));
  t.true(isValid(expired, operation(130, 140, count('bid', 1))));
  t.false(isValid(expired, operation(130, 140, count('bid', 0))));
});

test('a read that does not depend on an expired item does not delete it', (t) => {
  t.true(isValid(operation(110, 120, count('bid', 0))));
});

test('an item is neither absent before its expiry nor live after it', (t) => {
  t.false(isValid(operation(60, 70, count('auction', 0))));
  t.false(isValid(operation(110, 120, count('auction', 1))));
});
