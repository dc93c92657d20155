name: MediaWiki
tried_with: MediaWiki 1.39, with its main cache and its parser cache in Redis
leaves_out:
  - Keys with the digest of a title are not covered. They say whether the pages of templates, files and categories exist.
  - Keys that join two tables are not covered, such as those of a page's protection and of its number of links.
  - A rendered page is removed when its own row changes, but not when only its text or one of its templates does.

landmark: {table: text, key: "WANCache:global:SqlBlobStore-blob:$site:tt%3A{old_id}|#|v"}

tables:
  page:
    may_be_absent:
      - "$site:pcache:idoptions:{page_id}"
      - "WANCache:$site:page-content-model:{page_latest}|#|v"
      - "WANCache:$site:page-restrictions:v1:{page_id}:{page_latest}|#|v"
  revision:
    may_be_absent:
      - "WANCache:global:revision-row-1.29:$site:{rev_page}:{rev_id}|#|v"
      - "WANCache:$site:revision-slots::{rev_page}:{rev_id}|#|v"
  text:
    keys: ["WANCache:global:SqlBlobStore-blob:$site:tt%3A{old_id}|#|v"]
  user:
    may_be_absent: ["WANCache:global:user:id:$site:{user_id}|#|v"]
  interwiki:
    may_be_absent: ["WANCache:$site:interwiki:{iw_prefix:text}|#|v"]
