/** The blog of `examples/blog/` on a cluster, with a bulk load of its maps. */
import type * as BlogModule from '../../examples/blog/blog.ts';
import type * as SchemaModule from '../../examples/blog/schema.ts';
import { importExample, importPackage } from '../harness/package.ts';
import type { Checkout } from '../stages/sides.ts';
import type { Contents } from './site.ts';
import type { OpenBlogStore } from './store.ts';

type Maps = ReturnType<typeof SchemaModule.openMaps>;

export async function importRingletBlog(
  { isBuilt, directory }: Checkout,
  options: object,
): Promise<OpenBlogStore> {
  const { Cluster } = await importPackage(isBuilt, directory);
  const { createBlog } = await importExample<typeof BlogModule>('blog/blog', isBuilt, directory);
  const { openMaps } = await importExample<typeof SchemaModule>('blog/schema', isBuilt, directory);
  return async (dataDir) => {
    const cluster = await Cluster.open({ ...options, dataDir });
    return {
      blog: createBlog(cluster),
      load: (contents) => load(openMaps(cluster), contents),
      totals: () => totals(openMaps(cluster)),
      close: () => cluster.close(),
    };
  };
}

async function load(maps: Maps, contents: Contents): Promise<void> {
  const { users, articles, comments, follows, favorites } = contents;
  const favoriteCounts = countEach(favorites.map(([, articleId]) => articleId));
  const tagCounts = countEach(articles.flatMap(({ tagList }) => tagList));
  await maps.users.setMany(users.map((user) => [user.id, user]));
  await maps.articles.setMany(
    articles.map(({ body, ...article }) => {
      const favoritesCount = favoriteCounts.get(article.id) ?? 0;
      return [article.id, { ...article, updatedAt: article.createdAt, favoritesCount }];
    }),
  );
  await maps.bodies.setMany(articles.map(({ id, body }) => [id, body]));
  await maps.comments.setMany(
    comments.map(({ articleId, ...rest }) => [[articleId, rest.id], rest]),
  );
  await maps.follows.setMany(follows.map((key) => [key, true]));
  await maps.favorites.setMany(favorites.map((key) => [key, { articleId: key[1] }]));
  await maps.tags.setMany([...tagCounts].map(([tag, count]) => [tag, { count }]));
  await maps.sequences.setMany([
    ['users', users.length],
    ['articles', articles.length],
    ['comments', comments.length],
  ]);
}

async function totals(maps: Maps): Promise<Record<string, number>> {
  const sums = { favoritesCount: 0, tagCount: 0 };
  for await (const article of maps.articles.values()) sums.favoritesCount += article.favoritesCount;
  for await (const tag of maps.tags.values()) sums.tagCount += tag.count;
  const counts: Record<string, number> = {};
  for (const name of ['users', 'articles', 'bodies', 'comments', 'follows', 'favorites'] as const) {
    counts[name] = await maps[name].count();
  }
  return { ...sums, ...counts };
}

function countEach(values: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const value of values) counts.set(value, (counts.get(value) ?? 0) + 1);
  return counts;
}
