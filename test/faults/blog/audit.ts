/**
 * The invariants of the blog in `examples/blog/`. They hold in every state, so they can be checked while
 * other requests write. Each function returns the problems that it finds.
 */
import { isDeepStrictEqual } from 'node:util';
import type { Listing, Page } from '../../../examples/blog/model.ts';
import { openMaps } from '../../../examples/blog/schema.ts';
import type { Cluster, Snapshot } from '../../../lib/index.ts';

type Maps = ReturnType<typeof openMaps>;

/** Compares all items of one snapshot with each other, and with the results of index queries. */
export function auditMaps(cluster: Cluster, maps = openMaps(cluster)): Promise<string[]> {
  return cluster.snapshot((view) => audit(view, maps));
}

async function audit(view: Snapshot, maps: Maps): Promise<string[]> {
  const problems: string[] = [];
  const expect = (what: string, actual: unknown, expected: unknown) => {
    if (isDeepStrictEqual(actual, expected)) return;
    problems.push(`${what}: ${JSON.stringify(actual)} instead of ${JSON.stringify(expected)}`);
  };
  const users = await Array.fromAsync(view.map(maps.users).values());
  const articles = await Array.fromAsync(view.map(maps.articles).values());
  const bodies = await Array.fromAsync(view.map(maps.bodies).keys());
  const comments = await Array.fromAsync(view.map(maps.comments).keys());
  const favorites = await Array.fromAsync(view.map(maps.favorites).keys());
  const tags = new Map(await Array.fromAsync(view.map(maps.tags).entries()));
  const ids = articles.map(({ id }) => id);

  for (const index of ['email', 'username'] as const) {
    const values = users.map((user) => user[index]);
    expect(`duplicates of ${index}`, duplicatesIn(values), []);
    const indexed = await Array.fromAsync(view.map(maps.users).values({ index }));
    expect(
      `the index ${index}`,
      indexed.map((user) => user[index]),
      values.toSorted(),
    );
  }
  const slugs = articles.map(({ slug }) => slug);
  expect('duplicates of slug', duplicatesIn(slugs), []);
  const indexed = await Array.fromAsync(view.map(maps.articles).values({ index: 'slug' }));
  expect(
    'the index slug',
    indexed.map(({ slug }) => slug),
    slugs.toSorted(),
  );

  expect('the keys of the bodies', bodies, ids);
  expect(
    'orphaned comments',
    comments.filter(([id]) => !ids.includes(id)),
    [],
  );
  expect(
    'orphaned favorites',
    favorites.filter(([, id]) => !ids.includes(id)),
    [],
  );
  for (const { id, favoritesCount } of articles) {
    const count = favorites.filter(([, articleId]) => articleId === id).length;
    expect(`favoritesCount of article ${id}`, favoritesCount, count);
  }
  for (const tag of new Set([...tags.keys(), ...articles.flatMap(({ tagList }) => tagList)])) {
    const count = articles.filter(({ tagList }) => tagList.includes(tag)).length;
    expect(`the counter of ${tag}`, tags.get(tag)?.count, count);
    const query = { index: 'tagList', equals: tag } as const;
    expect(`the index count of ${tag}`, await view.map(maps.articles).count(query), count);
  }
  return problems;
}

export function checkListing({ articles, articlesCount }: Listing, page: Page): string[] {
  const problems = duplicatesIn(articles.map(({ slug }) => slug)).map(
    (slug) => `lists ${slug} twice`,
  );
  if (articles.length !== Math.min(page.limit, Math.max(0, articlesCount - page.offset))) {
    problems.push(
      `has ${articles.length} articles at ${JSON.stringify(page)}, but a total of ${articlesCount}`,
    );
  }
  if (articles.some(({ favorited, favoritesCount }) => favorited && favoritesCount < 1)) {
    problems.push('has a favorite whose favoritesCount is 0');
  }
  return problems;
}

function duplicatesIn(values: readonly string[]): string[] {
  return values.filter((value, index) => values.indexOf(value) !== index);
}
