/**
 * Generates the contents of a blogging site, which depend only on the number of articles. A few authors,
 * articles and tags are much more popular than the others, and the lengths of texts are log-normal.
 */
import { type Account, type Draft, type Id, idOf, type User } from '../../examples/blog/model.ts';
import { Prng } from '../../lib/core/base/prng.ts';

export interface SiteArticle extends Draft {
  readonly id: Id;
  readonly authorId: Id;
  readonly createdAt: Date;
}

export interface SiteComment {
  readonly id: Id;
  readonly articleId: Id;
  readonly authorId: Id;
  readonly body: string;
  readonly createdAt: Date;
}

export interface Contents {
  readonly users: readonly User[];
  readonly articles: readonly SiteArticle[];
  readonly comments: readonly SiteComment[];
  readonly follows: readonly (readonly [user: Id, author: Id])[];
  readonly favorites: readonly (readonly [user: Id, article: Id])[];
}

/** The file in which the benchmark tells its stages the number of articles. */
export const SIZE_FILE = 'article-count';

const TAG_COUNT = 500;
const LINK_COUNT_MAX = 400;
const TEXT_LENGTH_MAX = 60_000;
const START_MS = Date.UTC(2023, 0);
const ARTICLE_INTERVAL_MS = 3_000_000;

/** This prime spreads the popular articles over the site's history. */
const SPREAD = 7919;

/** Users, articles and comments are identified by their sequence numbers, which start at 1. */
export class Site {
  readonly articleCount: number;
  readonly userCount: number;
  /** Only the first quarter of the users sign in, follow authors and have favorites. */
  readonly memberCount: number;
  private readonly words: readonly string[];
  /** Each text is a slice of this one, and therefore compresses like prose. */
  private readonly corpus: string;

  constructor(articleCount: number) {
    this.articleCount = articleCount;
    this.userCount = Math.ceil(articleCount / 10);
    this.memberCount = Math.ceil(this.userCount / 4);
    const random = new Prng(1);
    const letter = () => 'etaoinshrdlcumwfgypb'[rank(random, 20, 6) - 1];
    this.words = upTo(3000).map(() =>
      upTo(2 + random.int(8))
        .map(letter)
        .join(''),
    );
    const word = (n: number) => this.words[rank(random, 3000, 3) - 1] + (n % 70 ? ' ' : '.\n\n');
    this.corpus = upTo(40_000).map(word).join('');
  }

  pickMember(random: Prng): number {
    return 1 + random.int(this.memberCount);
  }

  pickAuthor(random: Prng): number {
    return rank(random, this.userCount, 10);
  }

  pickArticle(random: Prng): number {
    return 1 + ((rank(random, this.articleCount, 30) * SPREAD) % this.articleCount);
  }

  pickTag(random: Prng): string {
    return `topic${rank(random, TAG_COUNT, 2)}`;
  }

  text(random: Prng, medianLength: number, sigma = 0.8): string {
    const start = random.int(this.corpus.length - TEXT_LENGTH_MAX);
    const length = Math.min(logNormal(random, medianLength, sigma), TEXT_LENGTH_MAX);
    return this.corpus.slice(start, start + length);
  }

  account(user: number): Account {
    return {
      email: `user${user}@example.com`,
      username: `user${user}`,
      passwordHash: String(user).padEnd(60, 'x'),
      bio: user % 3 === 0 ? null : this.text(new Prng(user).split('bio'), 80, 0.5),
      image: `/avatars/${user}.png`,
    };
  }

  slugOf(article: number): string {
    const words = [2999, 1009, 503, 211].map((prime) => this.words[article % prime]);
    return [...words, article].join('-');
  }

  authorOf(article: number): Id {
    return idOf(this.pickAuthor(new Prng(article).split('author')));
  }

  dateOf(article: number): Date {
    return new Date(START_MS + article * ARTICLE_INTERVAL_MS);
  }

  draft(article: number): Draft {
    const random = new Prng(article).split('draft');
    return {
      slug: this.slugOf(article),
      title: this.text(random, 45, 0.3),
      description: this.text(random, 110, 0.3),
      // Text that is not ASCII takes longer to encode and decode.
      body: this.text(random, 3000) + (article % 4 === 0 ? ' Merci, à bientôt…' : ''),
      tagList: [...new Set(upTo(1 + random.int(4)).map(() => this.pickTag(random)))],
    };
  }

  contents(): Contents {
    const random = new Prng(2);
    const links = (medianCount: number, pick: () => number) =>
      upTo(this.memberCount).flatMap((member) => {
        const count = Math.min(logNormal(random, medianCount, 1), LINK_COUNT_MAX);
        return [...new Set(upTo(count).map(pick))].map((n) => [idOf(member), idOf(n)] as const);
      });
    return {
      users: upTo(this.userCount).map((n) => ({ ...this.account(n), id: idOf(n) })),
      articles: upTo(this.articleCount).map((n) => ({
        ...this.draft(n),
        id: idOf(n),
        authorId: this.authorOf(n),
        createdAt: this.dateOf(n),
      })),
      comments: upTo(Math.ceil(this.articleCount / 2)).map((n) => ({
        id: idOf(n),
        articleId: idOf(this.pickArticle(random)),
        authorId: idOf(1 + random.int(this.userCount)),
        body: this.text(random, 140),
        createdAt: this.dateOf(n),
      })),
      follows: links(12, () => this.pickAuthor(random)),
      favorites: links(15, () => this.pickArticle(random)),
    };
  }
}

/** Draws a number from 1 to `count` with a Zipf distribution, which a larger `shift` flattens. */
export function rank(random: Prng, count: number, shift: number): number {
  return 1 + Math.floor(shift * (1 + count / shift) ** random.float() - shift);
}

function logNormal(random: Prng, median: number, sigma: number): number {
  const radius = Math.sqrt(-2 * Math.log(1 - random.float()));
  return Math.ceil(median * Math.exp(sigma * radius * Math.cos(2 * Math.PI * random.float())));
}

function upTo(count: number): number[] {
  return Array.from({ length: count }, (_, index) => index + 1);
}
