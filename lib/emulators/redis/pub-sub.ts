/**
 * The registry of Redis pub/sub subscriptions. A message is delivered to the current subscribers of
 * its channel, and is not stored.
 */
import { matchesGlob } from './commands/glob.ts';
import { type Reply, ReplyPush } from './reply.ts';

/**
 * The kind of a subscription, named by its command's prefix: '' for channels, `p` for patterns, and
 * `s` for shard channels, which have a separate namespace.
 */
export type Kind = '' | 'p' | 's';
const kinds = ['', 'p', 's'] as const;

/** One value for each kind of subscription. Channel names are binary strings. */
type ByKind<T> = Readonly<Record<Kind, T>>;

export interface Subscriber {
  readonly names: ByKind<Set<string>>;
  receive(message: ReplyPush): void;
}

export interface Message {
  readonly kind: Exclude<Kind, 'p'>;
  readonly channel: string;
  readonly content: Uint8Array;
}

export class PubSub {
  private readonly subscribers: ByKind<Map<string, Set<Subscriber>>> = {
    '': new Map(),
    p: new Map(),
    s: new Map(),
  };

  subscribe(kind: Kind, subscriber: Subscriber, names: readonly string[]): ReplyPush {
    const messages = names.map((name) => {
      const others = this.subscribers[kind].get(name) ?? new Set();
      this.subscribers[kind].set(name, others.add(subscriber));
      subscriber.names[kind].add(name);
      return [Buffer.from(`${kind}subscribe`), bytesOf(name), countOf(subscriber, kind)];
    });
    return new ReplyPush(messages);
  }

  /**
   * Removes the given subscriptions, or all of the subscriber's subscriptions of this kind if none
   * is given.
   */
  unsubscribe(kind: Kind, subscriber: Subscriber, given: readonly string[]): ReplyPush {
    const word = Buffer.from(`${kind}unsubscribe`);
    const names = given.length > 0 ? given : [...subscriber.names[kind]];
    const messages = names.map((name): readonly Reply[] => {
      const others = this.subscribers[kind].get(name);
      others?.delete(subscriber);
      if (others?.size === 0) this.subscribers[kind].delete(name);
      subscriber.names[kind].delete(name);
      return [word, bytesOf(name), countOf(subscriber, kind)];
    });
    return new ReplyPush(
      messages.length > 0 ? messages : [[word, null, countOf(subscriber, kind)]],
    );
  }

  publish({ kind, channel, content }: Message): void {
    const name = bytesOf(channel);
    const direct = new ReplyPush([[Buffer.from(`${kind}message`), name, content]]);
    for (const one of this.subscribers[kind].get(channel) ?? []) one.receive(direct);
    for (const [pattern, subscribers] of this.patternsFor(kind, channel)) {
      const push = new ReplyPush([[Buffer.from('pmessage'), bytesOf(pattern), name, content]]);
      for (const one of subscribers) one.receive(push);
    }
  }

  /**
   * Returns the number of deliveries that a message would cause now. A client counts once for each
   * matching subscription.
   */
  receiverCount({ kind, channel }: Message): number {
    const others = this.patternsFor(kind, channel).map(([, subscribers]) => subscribers.size);
    return others.reduce((sum, size) => sum + size, this.countOf(kind, channel));
  }

  private patternsFor(kind: Message['kind'], channel: string): [string, Set<Subscriber>][] {
    if (kind === 's') return [];
    return [...this.subscribers.p].filter(([pattern]) => matchesGlob(pattern, channel));
  }

  end(subscriber: Subscriber): void {
    for (const kind of kinds) this.unsubscribe(kind, subscriber, []);
  }

  names(kind: Kind, pattern = '*'): string[] {
    return [...this.subscribers[kind].keys()].filter((name) => matchesGlob(pattern, name));
  }

  countOf(kind: Kind, channel: string): number {
    return this.subscribers[kind].get(channel)?.size ?? 0;
  }
}

export function isSubscribed({ names }: Subscriber): boolean {
  return kinds.some((kind) => names[kind].size > 0);
}

/**
 * Returns a client's subscription count. Channels and patterns are counted together, and shard
 * channels separately.
 */
function countOf({ names }: Subscriber, kind: Kind): number {
  return kind === 's' ? names.s.size : names[''].size + names.p.size;
}

function bytesOf(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}
