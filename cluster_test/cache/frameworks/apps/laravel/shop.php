<?php

// A shop that uses Laravel's Eloquent and cache with the settings of a new project. See ../../doc.go for the requests.

use Illuminate\Cache\CacheManager;
use Illuminate\Cache\RateLimiter;
use Illuminate\Config\Repository;
use Illuminate\Container\Container;
use Illuminate\Database\Capsule\Manager as Database;
use Illuminate\Redis\RedisManager;
use Illuminate\Support\Facades\Cache;
use Illuminate\Support\Facades\Facade;
use Shop\Product;

foreach (['Cache', 'Config', 'Database', 'Events', 'Redis'] as $component) {
    require_once "Illuminate/$component/autoload.php";
}
require_once __DIR__ . '/Product.php';

[$host, $port] = explode(':', getenv('REDIS'));
$app = new Container();
$app['config'] = new Repository(['cache' => [
    'default' => 'redis',
    'prefix' => 'laravel_cache',
    'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'cache']],
]]);
$app['redis'] = new RedisManager($app, 'phpredis', [
    'options' => ['prefix' => 'laravel_database_'],
    'cache' => ['host' => $host, 'port' => $port, 'database' => 1],
]);
$app['cache'] = new CacheManager($app);
Facade::setFacadeApplication($app);

$database = new Database();
foreach (['default' => getenv('PRIMARY_PORT'), 'replica' => getenv('REPLICA_PORT')] as $name => $port) {
    $account = ['database' => 'shop', 'username' => 'app', 'password' => 'app'];
    $database->addConnection(['driver' => 'mysql', 'host' => '127.0.0.1', 'port' => $port] + $account, $name);
}
$database->setAsGlobal();
$database->bootEloquent();

$product = function (int $id, string $server, int $pause): string {
    $outcome = 'hit';
    $loadProduct = function (int $id) use ($server, $pause, &$outcome): Product {
        $outcome = 'miss';
        $row = Product::on($server)->findOrFail($id);
        usleep($pause * 1000);
        return $row;
    };
    $found = Cache::remember("product:$id", 3600, fn () => $loadProduct($id));
    return "$outcome $found->version";
};

$keepOtherData = function (int $id): string {
    Cache::lock("lock:product:$id", 3600)->get();
    Cache::increment("product:$id:views");
    (new RateLimiter(Cache::store()))->hit("throttle:product:$id", 3600);
    return 'stored 0';
};

while ($line = fgets(STDIN)) {
    [$kind, $id, $pause] = sscanf($line, '%s %d %d');
    echo match ($kind) {
        'other' => $keepOtherData($id),
        'transaction' => Database::connection()->transaction(function () use ($product, $id, $pause): string {
            Product::count();
            usleep($pause * 1000);
            return $product($id, 'default', 0);
        }),
        default => $product($id, $kind === 'replica' ? 'replica' : 'default', $pause),
    }, "\n";
}
