/**
 * A short session on the blogging site of `blog.ts`.
 *
 * Run it with `npx node examples/blog/main.ts`.
 */
import { Cluster } from '../../lib/index.ts'; // In your application, import from 'ringlet'.
import { createBlog } from './blog.ts';

const cluster = await Cluster.open({ nodes: 3 });
const blog = createBlog(cluster);
const firstPage = { offset: 0, limit: 20 };

function register(username: string, email: string) {
  return blog.register({ username, email, passwordHash: 'a hash', bio: null, image: null });
}

const ann = await register('ann', 'ann@example.com');
const bob = await register('bob', 'bob@example.com');
const refusal = await register('annie', 'ann@example.com').catch((error) => error.message);
console.log(refusal); // The email is already taken.

const draft = { title: 'Tea', description: 'How to brew it', body: 'Boil water.' };
await blog.publish(ann.id, { ...draft, slug: 'tea', tagList: ['drinks'] }, new Date());
await blog.setFollowing(bob.id, 'ann', true);
await blog.setFavorite(bob.id, 'tea', true);
await blog.addComment(bob.id, 'tea', 'Thank you!', new Date());

const feed = await blog.feed(bob.id, firstPage);
console.log(feed.articles.map(({ slug, favoritesCount }) => [slug, favoritesCount])); // [ [ 'tea', 1 ] ]
console.log(await blog.popularTags()); // [ 'drinks' ]

await blog.deleteArticle(ann.id, 'tea');
console.log(await blog.favoritedBy(bob.id, 'bob', firstPage)); // { articles: [], articlesCount: 0 }
console.log(await blog.popularTags()); // []
await cluster.close();
