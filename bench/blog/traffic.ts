/**
 * Draws the requests of the blog's visitors. Half of the readers are signed in, and most of them ask for
 * the first page. The arguments are drawn in advance, so that their cost is not measured.
 */
import {
  type Blog,
  type BlogError,
  idOf,
  type Page,
  type Viewer,
} from '../../examples/blog/model.ts';
import { Prng } from '../../lib/core/base/prng.ts';
import type { RequestName } from './catalog.ts';
import { rank, type Site } from './site.ts';

export type Request = (blog: Blog) => Promise<unknown>;

const PAGE_LENGTH = 20;
const firstPage: Page = { offset: 0, limit: PAGE_LENGTH };

const mixPercentages: Partial<Record<RequestName, number>> = {
  article: 24,
  comments: 20,
  'home-page': 12,
  feed: 8,
  tags: 8,
  'tag-page': 6,
  profile: 5,
  'author-page': 4,
  login: 2,
  'favorites-page': 1,
  favorite: 4,
  comment: 2,
  follow: 1,
  publish: 1,
  revise: 1,
  register: 1,
};

/** Every 100 consecutive requests of the mix have exactly those percentages. */
const mixOrder = new Prng(3).shuffle(
  Object.entries(mixPercentages).flatMap(([name, count]) => Array<string>(count).fill(name)),
) as RequestName[];

/** Returns a function that draws the next request of a kind. */
export function createTraffic(site: Site): (name: RequestName | 'mix') => Request {
  const random = new Prng(4);
  let mixCount = 0;
  /** Numbers the new users, emails and articles, so that none of them is a duplicate. */
  let serial = site.articleCount;

  const member = () => idOf(site.pickMember(random));
  const viewer = (): Viewer => (random.chance(0.5) ? member() : undefined);
  const author = () => `user${site.pickAuthor(random)}`;
  const slug = () => site.slugOf(site.pickArticle(random));
  const now = () => site.dateOf(++serial);
  const pageAt = (index: number): Page => ({ offset: index * PAGE_LENGTH, limit: PAGE_LENGTH });
  const page = () => (random.chance(0.8) ? firstPage : pageAt(rank(random, 5, 1)));
  const deepPage = () => pageAt(1 + random.int(Math.ceil(site.articleCount / 3 / PAGE_LENGTH)));
  const ownArticle = (n = 1 + random.int(site.articleCount)) =>
    [site.authorOf(n), site.slugOf(n)] as const;

  const draws: Record<RequestName, () => Request> = {
    login: () => call('userByEmail', `user${site.pickMember(random)}@example.com`),
    profile: () => call('profile', viewer(), author()),
    article: () => call('article', viewer(), slug()),
    comments: () => call('comments', viewer(), slug()),
    tags: () => call('popularTags'),
    'home-page': () => call('latest', viewer(), page()),
    'deep-page': () => call('latest', viewer(), deepPage()),
    'tag-page': () => call('taggedWith', viewer(), site.pickTag(random), page()),
    'author-page': () => call('writtenBy', viewer(), author(), firstPage),
    'favorites-page': () =>
      call('favoritedBy', viewer(), `user${site.pickMember(random)}`, firstPage),
    feed: () => call('feed', member(), page()),
    register: () => call('register', site.account(++serial)),
    'change-email': () => call('updateUser', member(), { email: `new${++serial}@example.com` }),
    follow: () => call('setFollowing', member(), author(), true),
    favorite: () => call('setFavorite', member(), slug(), true),
    comment: () => call('addComment', member(), slug(), site.text(random, 140), now()),
    publish: () => call('publish', idOf(site.pickAuthor(random)), site.draft(++serial), now()),
    revise: () => call('revise', ...ownArticle(), { body: site.text(random, 3000) }, now()),
    delete: () => call('deleteArticle', ...ownArticle()),
  };
  return (name) => draws[name === 'mix' ? mixOrder[mixCount++ % mixOrder.length]! : name]();
}

/** A request that the blog rejects, such as the second deletion of an article, returns its status. */
function call<Method extends keyof Blog>(
  method: Method,
  ...args: Parameters<Blog[Method]>
): Request {
  return (blog) => (Reflect.apply(blog[method], blog, args) as Promise<unknown>).catch(statusOf);
}

function statusOf(error: unknown): number {
  // The example comes from the measured checkout, so it has its own copy of the class.
  const { status } = error as Partial<BlogError>;
  if (status === undefined) throw error;
  return status;
}
