/**
 * The Redis sorted set commands, which rate limiters and semaphores use. A sorted set is stored as
 * a single value, so it should have at most a few thousand members.
 */
import type { Items } from '../items.ts';
import { itemsOf, type Reply, ReplyDouble, ReplyError, ReplyPairs } from '../reply.ts';
import type { Request } from '../request-parser.ts';
import { decodeFields, encodeFields, NO_EXPIRY } from '../stored-value.ts';
import { readInteger, wordOf } from './arguments.ts';
import { type CommandTable, type KeyCommand, reading, syntaxError, writing } from './command.ts';

interface Member {
  readonly name: string;
  readonly score: number;
}

/** The scores of a sorted set by member name. Names are binary strings. */
type Scores = Map<string, number>;

/** @throws {ReplyError} if the key holds a different type */
function scoresOf(items: Items, key: Buffer): Scores {
  const value = items.getSorted(key);
  const fields = value === undefined ? [] : decodeFields(value.bytes);
  return new Map(
    [...fields].map(([name, bytes]) => [name, Buffer.from(bytes).readDoubleBE(0)] as const),
  );
}

function save(items: Items, key: Buffer, scores: Scores): void {
  const fields = [...scores].map(([name, score]) => {
    const bytes = Buffer.alloc(8);
    bytes.writeDoubleBE(score);
    return [name, bytes] as const;
  });
  const endMs = items.get(key)?.endMs ?? NO_EXPIRY;
  const isEmpty = fields.length === 0;
  items.set(key, isEmpty ? undefined : { bytes: encodeFields(fields), endMs, isSorted: true });
}

function inOrder(scores: Scores): Member[] {
  const members = [...scores].map(([name, score]) => ({ name, score }));
  return members.sort((a, b) => a.score - b.score || (a.name < b.name ? -1 : 1));
}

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

type IsWithin = (member: Member) => boolean;

/**
 * Parses a score range, whose bounds can be exclusive, as in `(5`, or infinite, as in `+inf`.
 * @throws {ReplyError}
 */
function readBounds(low: Buffer, high: Buffer): IsWithin {
  const [from, to] = [low, high].map((bound) => {
    const isOpen = bound[0] === 0x28;
    const text = isOpen ? bound.subarray(1) : bound;
    // Redis treats a lone `(` as an exclusive bound of 0.
    const isZero = isOpen && text.length === 0;
    const value = isZero ? 0 : readBound(text, 'min or max is not a float');
    return { isOpen, value };
  }) as [{ isOpen: boolean; value: number }, { isOpen: boolean; value: number }];
  return ({ score }) =>
    (from.isOpen ? score > from.value : score >= from.value) &&
    (to.isOpen ? score < to.value : score <= to.value);
}

/**
 * A function that selects members from a sorted set. It is built from a command's arguments before
 * the key is read, so invalid arguments are reported before a wrong key type.
 */
type Choose = (members: readonly Member[]) => readonly Member[];

/**
 * Parses an inclusive range of ranks. Negative ranks count from the end.
 * @throws {ReplyError}
 */
function readRanks(first: Buffer, last: Buffer): Choose {
  const ranks = [Number(readInteger(first)), Number(readInteger(last))];
  return (members) => {
    const [from, to] = ranks.map((rank) => (rank < 0 ? members.length + rank : rank)) as [
      number,
      number,
    ];
    return to < 0 ? [] : members.slice(Math.max(0, from), to + 1);
  };
}

function show(members: readonly Member[], withScores: boolean): Reply {
  if (!withScores) return members.map(bytesOf);
  return new ReplyPairs(members.map((one) => [bytesOf(one), new ReplyDouble(one.score)]));
}

function withLimit(isWithin: IsWithin, limit: readonly [number, number] | null): Choose {
  const [from, count] = limit ?? [0, -1];
  return (members) =>
    from < 0 ? [] : members.filter(isWithin).slice(from, count < 0 ? undefined : from + count);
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
        )
      : readRanks(first!, last!);
    const members = inOrder(scoresOf(items, key!));
    if (reverse) members.reverse();
    return show(choose(members), words.has('WITHSCORES'));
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
  const scores = scoresOf(items, key!);
  let [addedCount, changedCount] = [0, 0];
  let sum: number | null = null;
  for (const [index, step] of steps.entries()) {
    const name = nameOf(given[2 * index + 1]!);
    const old = scores.get(name);
    const next = isSum ? (old ?? 0) + step : step;
    if (Number.isNaN(next)) throw new ReplyError('ERR resulting score is not a number (NaN)');
    const isRejected =
      old === undefined ? isOld : isNew || (isGreater && next <= old) || (isLess && next >= old);
    if (isRejected) continue;
    if (old === undefined) addedCount++;
    else if (old !== next) changedCount++;
    scores.set(name, next);
    sum = next;
  }
  if (addedCount + changedCount > 0) save(items, key!, scores);
  if (isSum) return sum === null ? null : new ReplyDouble(sum);
  return words.has('CH') ? addedCount + changedCount : addedCount;
}

type ToReply = (removed: readonly Member[], given: Request) => Reply;

/** Defines a command that removes the members selected by its arguments. */
function removal(
  arity: number,
  read: (given: Request) => Choose,
  toReply: ToReply = ({ length }) => length,
): KeyCommand {
  return writing(arity, ([, key, ...given], items) => {
    const choose = read(given);
    const scores = scoresOf(items, key!);
    const found = choose(inOrder(scores));
    for (const { name } of found) scores.delete(name);
    if (found.length > 0) save(items, key!, scores);
    return toReply(found, given);
  });
}

/** Defines `ZPOPMIN` or `ZPOPMAX`. */
function pop(isLast: boolean): KeyCommand {
  const read = ([count]: Request): Choose => {
    const wanted = Number(count?.toString('latin1') ?? 1);
    if (!/^\d*$/.test(count?.toString('latin1') ?? '') || !Number.isSafeInteger(wanted)) {
      throw new ReplyError('ERR value is out of range, must be positive');
    }
    return (members) => (isLast ? members.toReversed() : members).slice(0, wanted);
  };
  // The reply is a list of pairs only if a count was given, even a count of 1. Otherwise it is
  // flat.
  return removal(-2, read, (found, { length }) => {
    const shown = show(found, true);
    return length > 0 ? shown : itemsOf(shown);
  });
}

function rank(isReverse: boolean): KeyCommand {
  return reading(3, ([, key, name], items) => {
    const members = inOrder(scoresOf(items, key!));
    const index = members.findIndex((member) => member.name === nameOf(name!));
    if (index < 0) return null;
    return isReverse ? members.length - 1 - index : index;
  });
}

function shownScore(score: number | undefined): Reply {
  return score === undefined ? null : new ReplyDouble(score);
}

export const sortedSetCommands: CommandTable<KeyCommand> = {
  zadd: writing(-4, runZadd),
  zincrby: writing(4, ([name, key, step, member], items) =>
    runZadd([name!, key!, Buffer.from('INCR'), step!, member!], items),
  ),
  zrem: removal(-3, (given) => {
    const names = new Set(given.map(nameOf));
    return (members) => members.filter(({ name }) => names.has(name));
  }),
  zremrangebyscore: removal(4, ([low, high]) => withLimit(readBounds(low!, high!), null)),
  zremrangebyrank: removal(4, ([first, last]) => readRanks(first!, last!)),
  zpopmin: pop(false),
  zpopmax: pop(true),
  zcard: reading(2, ([, key], items) => scoresOf(items, key!).size),
  zscore: reading(3, ([, key, name], items) =>
    shownScore(scoresOf(items, key!).get(nameOf(name!))),
  ),
  zmscore: reading(-3, ([, key, ...names], items) => {
    const scores = scoresOf(items, key!);
    return names.map((name) => shownScore(scores.get(nameOf(name))));
  }),
  zcount: reading(4, ([, key, low, high], items) => {
    const isWithin = readBounds(low!, high!);
    return inOrder(scoresOf(items, key!)).filter(isWithin).length;
  }),
  zrank: rank(false),
  zrevrank: rank(true),
  zrange: range({ isByScore: null, isReverse: null }),
  zrevrange: range({ isByScore: false, isReverse: true }),
  zrangebyscore: range({ isByScore: true, isReverse: false }),
  zrevrangebyscore: range({ isByScore: true, isReverse: true }),
};
