<?php

// Serves a page of Debian's WordPress, as the router of PHP's own web server. On the command line it installs the
// site instead.

[$redisHost, $redisPort] = explode(':', getenv('REDIS'));
$settings = [
    'ABSPATH' => getenv('SITES') . '/wordpress/',
    'WP_CONTENT_DIR' => getenv('SITE_FOLDER'),
    'WP_HOME' => 'http://' . getenv('SITE_ADDRESS'),
    'WP_SITEURL' => 'http://' . getenv('SITE_ADDRESS'),
    'WP_DEFAULT_THEME' => 'twentytwentyone',
    'WP_USE_THEMES' => true,
    'DB_HOST' => '127.0.0.1:' . getenv('PRIMARY_PORT'),
    'DB_NAME' => 'shop',
    'DB_USER' => 'site',
    'DB_PASSWORD' => 'site',
    'DB_CHARSET' => 'utf8mb4',
    'WP_REDIS_HOST' => $redisHost,
    'WP_REDIS_PORT' => (int) $redisPort,
    // These turn off its calls to other hosts.
    'WP_HTTP_BLOCK_EXTERNAL' => true,
    'DISABLE_WP_CRON' => true,
    'AUTOMATIC_UPDATER_DISABLED' => true,
];
if (PHP_SAPI === 'cli') {
    $settings['WP_INSTALLING'] = true;
    $_SERVER['HTTP_HOST'] = getenv('SITE_ADDRESS');
}
array_map('define', array_keys($settings), $settings);
$table_prefix = 'wp_';
require ABSPATH . 'wp-settings.php';
add_filter('pre_http_request', fn () => new WP_Error('off', 'This site calls no host.'));
add_filter('pre_wp_mail', '__return_true');

if (PHP_SAPI !== 'cli') {
    wp();
    require ABSPATH . WPINC . '/template-loader.php';
    return;
}

require ABSPATH . 'wp-admin/includes/upgrade.php';
wp_install('Lamps and more', 'ann', 'ann@example.test', false, '', 'a long password');
update_option('show_avatars', 0);
for ($number = 1; $number <= 6; $number++) {
    $post = wp_insert_post([
        'import_id' => 100 + $number,
        'post_title' => "Post number $number",
        'post_content' => "Text of post $number.",
        'post_status' => 'publish',
        'post_author' => 1,
        'post_date' => "2024-01-0$number 12:00:00",
    ]);
    wp_set_post_tags($post, ["label$number"]);
    wp_insert_comment(['comment_post_ID' => $post, 'comment_author' => 'Ben', 'comment_content' => "Remark $number."]);
}
