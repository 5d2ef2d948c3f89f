/** Channels: whoever has subscribed to one gets what is published there from then on. Nothing is kept. */
import { matchesGlob } from './commands/glob.ts';
import { type Reply, ReplyPush } from './reply.ts';

/**
 * What `SUBSCRIBE` begins with: nothing for channels, `p` for patterns of their names, and `s` for channels that are apart
 * from the others. In a cluster of Redis these belong to a shard.
 */
export type Kind = '' | 'p' | 's';
const kinds = ['', 'p', 's'] as const;

/** By kind. Names are binary strings. */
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

  /** Without names it ends all of this kind. */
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

  /** How many get what is published now. A client that has subscribed in several ways counts as often. */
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

/** Channels and patterns count together. */
function countOf({ names }: Subscriber, kind: Kind): number {
  return kind === 's' ? names.s.size : names[''].size + names.p.size;
}

function bytesOf(name: string): Buffer {
  return Buffer.from(name, 'latin1');
}
