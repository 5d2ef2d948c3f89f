/**
 * The Redis sorted set commands, which rate limiters and semaphores use. A sorted set is stored as
 * a single value (`sorted-set.ts`), so each change replicates all of its members.
 */
import { NO_BYTES } from '../../../core/base/bytes.ts';
import type { Items } from '../items.ts';
import { itemsOf, type Reply, ReplyDouble, ReplyError, ReplyPairs } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { type Member, type Ranks, SortedSet } from '../sorted-set.ts';
import { NO_EXPIRY } from '../stored-value.ts';
import { readInteger, wordOf } from './arguments.ts';
import { type CommandTable, type KeyCommand, reading, syntaxError, writing } from './command.ts';

/** @throws {ReplyError} if the key holds a different type */
function setOf(items: Items, key: Buffer): SortedSet {
  return SortedSet.of(items.getSorted(key)?.bytes ?? NO_BYTES);
}

function save(items: Items, key: Buffer, bytes: Uint8Array): void {
  const endMs = items.get(key)?.endMs ?? NO_EXPIRY;
  items.set(key, bytes.length === 0 ? undefined : { bytes, endMs, isSorted: true });
}

const ranksAt = (rank: number): Ranks => ({ from: rank, to: rank + 1 });
const nameOf = (bytes: Buffer) => bytes.toString('latin1');
const bytesOf = ({ name }: Member) => Buffer.from(name, 'latin1');

/**
 * Parses a score to be stored. It rejects numbers that overflow or underflow a double.
 * @throws {ReplyError}
 */
function readScore(argument: Buffer): number {
  const score = readBound(argument, 'value is not a valid float');
  const text = nameOf(argument);
  const isLost =
    score === 0 ? /^[^e]*[1-9]/i.test(text) : !Number.isFinite(score) && /\d/.test(text);
  // Adding 0 turns -0 into 0.
  if (!isLost) return score + 0;
  throw new ReplyError('ERR value is not a valid float');
}

/** @throws {ReplyError} */
function readBound(argument: Buffer, problem: string): number {
  const text = nameOf(argument);
  const isNumber = /^[-+]?(?:(?:\d+\.?\d*|\.\d+)(?:e[-+]?\d+)?|0x[\da-f]+)$/i.test(text);
  if (isNumber) return Number(text);
  const [, sign] = /^([-+]?)inf(?:inity)?$/i.exec(text) ?? [];
  if (sign === undefined) throw new ReplyError(`ERR ${problem}`);
  return sign === '-' ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
}

/**
 * A function that selects members from a sorted set. It is built from a command's arguments before
 * the key is read, so invalid arguments are reported before a wrong key type.
 */
type Choose = (set: SortedSet) => Ranks;

/** Skips some ranks of a range and takes some of the following ones, starting at either end. */
function partOf({ from, to }: Ranks, skipped: number, count: number, isReverse: boolean): Ranks {
  const start = Math.min(skipped, to - from);
  const end = Math.min(start + count, to - from);
  return isReverse ? { from: to - end, to: to - start } : { from: from + start, to: from + end };
}

/**
 * Parses a score range, whose bounds can be exclusive, as in `(5`, or infinite, as in `+inf`.
 * @throws {ReplyError}
 */
function readBounds(low: Buffer, high: Buffer): Choose {
  const [from, to] = [low, high].map((bound) => {
    const isOpen = bound[0] === 0x28;
    const text = isOpen ? bound.subarray(1) : bound;
    // Redis treats a lone `(` as an exclusive bound of 0.
    const isZero = isOpen && text.length === 0;
    const value = isZero ? 0 : readBound(text, 'min or max is not a float');
    return { isOpen, value };
  }) as [{ isOpen: boolean; value: number }, { isOpen: boolean; value: number }];
  return (set) => {
    const first = set.firstRankWhere((score) =>
      from.isOpen ? score > from.value : score >= from.value,
    );
    const end = set.firstRankWhere((score) => (to.isOpen ? score >= to.value : score > to.value));
    return { from: first, to: Math.max(first, end) };
  };
}

/**
 * Parses an inclusive range of ranks. Negative ranks count from the end.
 * @throws {ReplyError}
 */
function readRanks(first: Buffer, last: Buffer, isReverse: boolean): Choose {
  const ranks = [Number(readInteger(first)), Number(readInteger(last))];
  return ({ size }) => {
    const [from, to] = ranks.map((rank) => (rank < 0 ? size + rank : rank)) as [number, number];
    const skipped = Math.max(0, from);
    const count = Math.max(0, Math.min(to, size) + 1 - skipped);
    return partOf({ from: 0, to: size }, skipped, count, isReverse);
  };
}

function show(set: SortedSet, ranks: Ranks, isReverse: boolean, withScores: boolean): Reply {
  const members = set.slice(ranks);
  if (isReverse) members.reverse();
  if (!withScores) return members.map(bytesOf);
  return new ReplyPairs(members.map((one) => [bytesOf(one), new ReplyDouble(one.score)]));
}

function withLimit(
  choose: Choose,
  limit: readonly [number, number] | null,
  isReverse: boolean,
): Choose {
  const [offset, count] = limit ?? [0, -1];
  // A negative offset selects nothing, and a negative count all remaining members.
  const orAll = (value: number) => (value < 0 ? Number.POSITIVE_INFINITY : value);
  return (set) => partOf(choose(set), orAll(offset), orAll(count), isReverse);
}

interface RangeForm {
  /**
   * True if the bounds are scores, false if they are ranks, or `null` if the command's options
   * decide.
   */
  readonly isByScore: boolean | null;
  readonly isReverse: boolean | null;
}

/** Defines `ZRANGE`, or one of the deprecated commands that it replaces. */
function range({ isByScore, isReverse }: RangeForm): KeyCommand {
  return reading(-4, ([, key, first, last, ...options], items) => {
    const words = new Set<string>();
    let limit: readonly [number, number] | null = null;
    for (let index = 0; index < options.length; index++) {
      const word = wordOf(options[index]!);
      if (word === 'LIMIT' && index + 2 < options.length) {
        limit = [Number(readInteger(options[++index]!)), Number(readInteger(options[++index]!))];
      } else if (word === 'WITHSCORES') words.add(word);
      else if (isByScore === null && /^(?:BYSCORE|REV)$/.test(word) && !words.has(word))
        words.add(word);
      else throw syntaxError();
    }
    const byScore = isByScore ?? words.has('BYSCORE');
    const reverse = isReverse ?? words.has('REV');
    if (limit !== null && !byScore) {
      throw new ReplyError(
        'ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX',
      );
    }
    const choose: Choose = byScore
      ? withLimit(
          readBounds(...(reverse ? ([last!, first!] as const) : ([first!, last!] as const))),
          limit,
          reverse,
        )
      : readRanks(first!, last!, reverse);
    const set = setOf(items, key!);
    return show(set, choose(set), reverse, words.has('WITHSCORES'));
  });
}

function runZadd([, key, ...given]: Request, items: Items): Reply {
  const words = new Set<string>();
  while (given.length > 0 && /^(?:NX|XX|GT|LT|CH|INCR)$/.test(wordOf(given[0]!))) {
    words.add(wordOf(given.shift()!));
  }
  if (given.length === 0 || given.length % 2 !== 0) throw syntaxError();
  const [isNew, isOld, isGreater, isLess] = ['NX', 'XX', 'GT', 'LT'].map((word) => words.has(word));
  if (isNew && isOld) {
    throw new ReplyError('ERR XX and NX options at the same time are not compatible');
  }
  if ((isGreater && isLess) || (isNew && (isGreater || isLess))) {
    throw new ReplyError('ERR GT, LT, and/or NX options at the same time are not compatible');
  }
  const isSum = words.has('INCR');
  if (isSum && given.length > 2) {
    throw new ReplyError('ERR INCR option supports a single increment-element pair');
  }
  const steps = given.filter((_, index) => index % 2 === 0).map((score) => readScore(score));
  const names = given.filter((_, index) => index % 2 === 1);
  const set = setOf(items, key!);
  const ranks = set.ranksOf(names);
  const changed = new Map<string, number>();
  let [addedCount, changedCount] = [0, 0];
  let sum: number | null = null;
  for (const [index, step] of steps.entries()) {
    const name = nameOf(names[index]!);
    const old = changed.get(name) ?? scoreOf(set, ranks.get(name));
    const next = isSum ? (old ?? 0) + step : step;
    if (Number.isNaN(next)) throw new ReplyError('ERR resulting score is not a number (NaN)');
    const isRejected =
      old === undefined ? isOld : isNew || (isGreater && next <= old) || (isLess && next >= old);
    if (isRejected) continue;
    if (old === undefined) addedCount++;
    else if (old !== next) changedCount++;
    if (old !== next) changed.set(name, next);
    sum = next;
  }
  if (changed.size > 0) {
    const removed = [...ranks].flatMap(([name, rank]) =>
      changed.has(name) ? [ranksAt(rank)] : [],
    );
    const added = Array.from(changed, ([name, score]) => ({ name, score }));
    save(items, key!, set.rewrite(removed, added));
  }
  if (isSum) return sum === null ? null : new ReplyDouble(sum);
  return words.has('CH') ? addedCount + changedCount : addedCount;
}

function runZrem([, key, ...names]: Request, items: Items): Reply {
  const set = setOf(items, key!);
  const removed = Array.from(set.ranksOf(names).values(), ranksAt);
  if (removed.length > 0) save(items, key!, set.rewrite(removed, []));
  return removed.length;
}

type ToReply = (set: SortedSet, removed: Ranks, given: Request) => Reply;

/** Defines a command that removes the members selected by its arguments. */
function removal(
  arity: number,
  read: (given: Request) => Choose,
  toReply: ToReply = (_, { from, to }) => to - from,
): KeyCommand {
  return writing(arity, ([, key, ...given], items) => {
    const choose = read(given);
    const set = setOf(items, key!);
    const removed = choose(set);
    if (removed.from < removed.to) save(items, key!, set.rewrite([removed], []));
    return toReply(set, removed, given);
  });
}

/** Defines `ZPOPMIN` or `ZPOPMAX`. */
function pop(isLast: boolean): KeyCommand {
  const read = ([count]: Request): Choose => {
    const wanted = Number(count?.toString('latin1') ?? 1);
    if (!/^\d*$/.test(count?.toString('latin1') ?? '') || !Number.isSafeInteger(wanted)) {
      throw new ReplyError('ERR value is out of range, must be positive');
    }
    return ({ size }) => partOf({ from: 0, to: size }, 0, wanted, isLast);
  };
  // The reply is a list of pairs only if a count was given, even a count of 1. Otherwise it is
  // flat.
  return removal(-2, read, (set, removed, { length }) => {
    const shown = show(set, removed, isLast, true);
    return length > 0 ? shown : itemsOf(shown);
  });
}

function rank(isReverse: boolean): KeyCommand {
  return reading(3, ([, key, name], items) => {
    const set = setOf(items, key!);
    const [index] = set.ranksOf([name!]).values();
    if (index === undefined) return null;
    return isReverse ? set.size - 1 - index : index;
  });
}

function scoreOf(set: SortedSet, rank: number | undefined): number | undefined {
  return rank === undefined ? undefined : set.scoreAt(rank);
}

function shownScores([, key, ...names]: Request, items: Items): Reply[] {
  const set = setOf(items, key!);
  const ranks = set.ranksOf(names);
  return names.map((name) => {
    const score = scoreOf(set, ranks.get(nameOf(name)));
    return score === undefined ? null : new ReplyDouble(score);
  });
}

export const sortedSetCommands: CommandTable<KeyCommand> = {
  zadd: writing(-4, runZadd),
  zincrby: writing(4, ([name, key, step, member], items) =>
    runZadd([name!, key!, Buffer.from('INCR'), step!, member!], items),
  ),
  zrem: writing(-3, runZrem),
  zremrangebyscore: removal(4, ([low, high]) => readBounds(low!, high!)),
  zremrangebyrank: removal(4, ([first, last]) => readRanks(first!, last!, false)),
  zpopmin: pop(false),
  zpopmax: pop(true),
  zcard: reading(2, ([, key], items) => setOf(items, key!).size),
  zscore: reading(3, (request, items) => shownScores(request, items)[0]!),
  zmscore: reading(-3, shownScores),
  zcount: reading(4, ([, key, low, high], items) => {
    const choose = readBounds(low!, high!);
    const { from, to } = choose(setOf(items, key!));
    return to - from;
  }),
  zrank: rank(false),
  zrevrank: rank(true),
  zrange: range({ isByScore: null, isReverse: null }),
  zrevrange: range({ isByScore: false, isReverse: true }),
  zrangebyscore: range({ isByScore: true, isReverse: false }),
  zrevrangebyscore: range({ isByScore: true, isReverse: true }),
};
