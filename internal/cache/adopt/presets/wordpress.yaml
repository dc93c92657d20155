name: WordPress with Redis Object Cache
tried_with: WordPress 6.1 and Redis Object Cache 2.6
leaves_out:
  - The tables and keys of plugins, such as WooCommerce, are not covered.
  - Transients and the page caches of other plugins stay until they expire.
  - In a multisite network, only the first site is covered.

landmark: {table: posts, key: "$site:posts:{ID}"}

# WordPress puts the value of a key last_changed into the keys of its query results, so removing that key retires them.
tables:
  posts:
    keys: ["$site:posts:{ID}"]
    may_be_absent:
      - "$site:posts:last_changed"
      - "$site:terms:last_changed"
      - "$site:comment:last_changed" # the latest comments are those of published posts
      - "$site:timeinfo:lastpost{date|modified}-{gmt|server|blog}"
  postmeta:
    may_be_absent: ["$site:post_meta:{post_id}", "$site:posts:last_changed"]
  options:
    keys: ["$site:options:{alloptions|notoptions}"]
    may_be_absent: ["$site:options:{option_name}"]
  users:
    may_be_absent:
      - "$site:{users|user_meta}:{ID}"
      - "$site:userlogins:{user_login}"
      - "$site:useremail:{user_email}"
      - "$site:userslugs:{user_nicename}"
  usermeta:
    may_be_absent: ["$site:{users|user_meta}:{user_id}"]
  terms:
    may_be_absent: ["$site:terms:{term_id}", "$site:terms:last_changed"]
  term_taxonomy:
    may_be_absent: ["$site:terms:{term_id}", "$site:terms:last_changed"]
  termmeta:
    may_be_absent: ["$site:term_meta:{term_id}", "$site:terms:last_changed"]
  term_relationships:
    may_be_absent:
      - "$site:{category|post_tag|post_format}_relationships:{object_id}"
      - "$site:posts:last_changed"
      - "$site:terms:last_changed"
  comments:
    may_be_absent: ["$site:comment:{comment_ID}", "$site:posts:{comment_post_ID}", "$site:comment:last_changed"]
  commentmeta:
    may_be_absent: ["$site:comment_meta:{comment_id}", "$site:comment:last_changed"]
