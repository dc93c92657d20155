<?php

// The settings of a wiki that keeps its caches, sessions and jobs in Redis, as the manual of MediaWiki describes it.

require getenv('SITE_FOLDER') . '/LocalSettings.php';

$wgObjectCaches['redis'] = ['class' => 'RedisBagOStuff', 'servers' => [getenv('REDIS')]];
$wgMainCacheType = 'redis';
$wgParserCacheType = 'redis';
$wgSessionCacheType = 'redis';
$wgJobTypeConf['default'] = [
    'class' => 'JobQueueRedis',
    'redisServer' => getenv('REDIS'),
    'redisConfig' => [],
    'daemonized' => true,
];
$wgJobRunRate = 0; // the jobs stay in their queue
$wgCacheDirectory = getenv('SITE_FOLDER') . '/cache';
$wgShowExceptionDetails = true;

// These turn off its calls to other hosts.
$wgPingback = false;
$wgUseInstantCommons = false;
$wgEnableEmail = false;
