/**
 * One of the processes that serve the blog of `examples/blog/` from a shared data directory. Its writes
 * draw emails, usernames, slugs and tags from small sets, so that most requests contend with others.
 * After each write, it checks a listing or audits all maps.
 */
import { createBlog } from '../../../examples/blog/blog.ts';
import { BlogError, type Id, type Listing, type Page } from '../../../examples/blog/model.ts';
import { openMaps } from '../../../examples/blog/schema.ts';
import { Cluster, type ClusterOptions, isRingletError } from '../../../lib/index.ts';
import { record, serveCommands, workloadContext } from '../supervisor/workload.ts';
import { auditMaps, checkListing } from './audit.ts';

/** The number of concurrent request loops in each process. */
const CLIENT_COUNT = 3;
const AUDIT_SHARE = 0.1;
const MEMBER_COUNT = 4;
const NAME_COUNT = 8;
const SLUG_COUNT = 6;
const TAG_COUNT = 4;

const { random, settings } = workloadContext<ClusterOptions>();
const cluster = await Cluster.open(settings);
const blog = createBlog(cluster);
const maps = openMaps(cluster);

/** The users who sign in. Others only compete for names. */
let members: Id[] = [];

const member = () => random.pick(members);
const username = () => `user${random.int(NAME_COUNT)}`;
const email = () => `${username()}@example.com`;
const slug = () => `slug${random.int(SLUG_COUNT)}`;
const tag = () => `tag${random.int(TAG_COUNT)}`;
const accountOf = (username: string, email: string) => ({
  username,
  email,
  passwordHash: '',
  bio: null,
  image: null,
});

/** Picks a slug, and returns it with the author of its article. */
async function ownArticle(): Promise<[me: Id, slug: string]> {
  const equals = slug();
  const item = await maps.articles.first({ index: 'slug', equals });
  return [item?.value.authorId ?? member(), equals];
}

const writes = {
  async register() {
    const { id } = await blog.register(accountOf(username(), email()));
    // The new user releases both names, which would otherwise stay taken permanently.
    await blog.updateUser(id, { username: `former${id}`, email: `former${id}@example.com` });
  },
  'change email': () => blog.updateUser(member(), { email: email() }),
  'change username': () => blog.updateUser(member(), { username: username() }),
  follow: () => blog.setFollowing(member(), username(), random.chance(0.7)),
  publish() {
    const draft = {
      slug: slug(),
      title: '',
      description: '',
      body: 'text',
      tagList: [tag(), tag()],
    };
    return blog.publish(member(), draft, new Date());
  },
  'change slug': async () =>
    blog.revise(...(await ownArticle()), { slug: slug(), body: 'new' }, new Date()),
  'delete article': async () => blog.deleteArticle(...(await ownArticle())),
  favorite: () => blog.setFavorite(member(), slug(), true),
  unfavorite: () => blog.setFavorite(member(), slug(), false),
  comment: () => blog.addComment(member(), slug(), 'text', new Date()),
  async 'delete comment'() {
    const [me, article] = [member(), slug()];
    for (const { id } of (await blog.comments(me, article)).slice(-1))
      await blog.deleteComment(me, article, id);
  },
};
const writeNames = [
  ...Object.keys(writes),
  'publish',
  'publish',
  'favorite',
  'favorite',
  'comment',
] as (keyof typeof writes)[];

const listings: Record<string, (page: Page) => Promise<Listing>> = {
  'the home page': (page) => blog.latest(member(), page),
  'a tag page': (page) => blog.taggedWith(member(), tag(), page),
  'an author page': (page) => blog.writtenBy(member(), username(), page),
  'a favorites page': (page) => blog.favoritedBy(member(), username(), page),
  'a feed': (page) => blog.feed(member(), page),
};

async function write(): Promise<string> {
  const name = random.pick(writeNames);
  await writes[name]();
  return `write: ${name}`;
}

async function list(): Promise<string> {
  const name = random.pick(Object.keys(listings));
  const page = { offset: random.pick([0, 0, 1, 2]), limit: random.pick([2, 20, 20]) };
  for (const problem of checkListing(await listings[name]!(page), page))
    record(`problem ${name} ${problem}`);
  return 'listings';
}

async function audit(): Promise<string> {
  for (const problem of await auditMaps(cluster, maps)) record(`problem ${problem}`);
  return 'audits';
}

/** Only the errors of a failover are expected from the cluster. Any other one ends the process. */
function outcomeOf(error: unknown): string {
  if (error instanceof BlogError) return `rejected: ${error.message}`;
  for (const code of ['RINGLET_NODE_STOPPED', 'RINGLET_SNAPSHOT_EXPIRED'] as const) {
    if (isRingletError(error, code)) return `interrupted: ${code}`;
  }
  throw error;
}

/** A loop that only read would use all the CPU time, so each one alternates between writes and checks. */
async function runClient(): Promise<void> {
  for (;;) {
    for (const request of [write, random.chance(AUDIT_SHARE) ? audit : list]) {
      record(`count ${await request().catch(outcomeOf)}`);
    }
  }
}

serveCommands({
  async register() {
    const names = Array.from({ length: MEMBER_COUNT }, (_, index) => `user${index}`);
    const users = await Promise.all(
      names.map((name) => blog.register(accountOf(name, `${name}@example.com`))),
    );
    return users.map(({ id }) => id);
  },
  start(...ids) {
    members = ids;
    for (let index = 0; index < CLIENT_COUNT; index++) void runClient();
  },
  audit,
});
