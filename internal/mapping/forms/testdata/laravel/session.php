<?php

// Writes a value with each notation of serialize, around a collection of Eloquent models.

require_once 'Illuminate/Database/autoload.php';

$models = new Illuminate\Database\Eloquent\Collection();
foreach ([1, 2, 3] as $id) {
    $models->add((new Illuminate\Database\Eloquent\Relations\Pivot())->setRawAttributes(['id' => $id], true));
}
$session = (object) ['userId' => 3, 'products' => $models, 'limit' => INF, 'bytes' => "\xff"];
$session->since = new Carbon\Carbon('2026-01-02 10:00:00');
$session->self = $session;
file_put_contents("$argv[1]/php.session", serialize($session));
